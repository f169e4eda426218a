// An OpenID provider that rotates refresh tokens. Each works once, and a second use revokes the account's tokens.
import Provider from 'oidc-provider';

const port = process.env.PORT ?? 4000;
const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: [
    {
      client_id: 'app',
      client_secret: 'secret',
      grant_types: ['authorization_code', 'refresh_token'],
      redirect_uris: ['http://127.0.0.1/signed-in'],
    },
  ],
  rotateRefreshToken: true,
  ttl: { AccessToken: 90, IdToken: 90, RefreshToken: 86_400, Grant: 86_400 },
  features: { devInteractions: { enabled: false } },
  findAccount: (_context, accountId) => ({ accountId, claims: () => ({ sub: accountId }) }),
});
provider.on('grant.success', ({ oidc }) => console.log(`refreshed ${oidc.account.accountId}`));
provider.on('grant.error', (_context, error) => console.log(`refused ${error.error}`));

// In place of a sign-in with a browser, each account gets the first refresh token that schema.sql has.
for (const accountId of ['ada', 'bob']) {
  const scope = 'openid offline_access';
  const grant = new provider.Grant({ accountId, clientId: 'app' });
  grant.addOIDCScope(scope);
  await new provider.RefreshToken({
    jti: `first-of-${accountId}`,
    accountId,
    client: await provider.Client.find('app'),
    grantId: await grant.save(),
    gty: 'authorization_code',
    scope,
  }).save();
}

provider.listen(port, '127.0.0.1');
