import { generateKeyPairSync } from 'node:crypto';
import { Fence } from 'pawl/fences';
import { signSequencer } from 'pawl/fences/sequencer';

const { privateKey, publicKey } = generateKeyPairSync('ed25519');


// In the service that grants locks:
const grant = { lock: 'account:1', mode: 'exclusive', slot: 0, token: 42n } as const;
const signed = signSequencer(privateKey, grant);

// In the service that has the data:
const fence = new Fence('account:1', { sequencer: { keys: publicKey, required: true } });
fence.write(signed, () => console.log('written')); // prints: written

try {
  fence.raise(9223372036854775807n);
} catch (error) {
  console.log(String(error)); // prints: InvalidSequencerError: …
}
