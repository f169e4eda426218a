import { createServer } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { isPawlError } from 'pawl';
import { history, pawl, redis, send, stop } from './chat.js';

const LONGEST_MESSAGE = 10_000;

async function route(request) {
  const [, id, action] = /^\/chats\/(\w{1,64})\/(messages|stop)$/.exec(request.url) ?? [];
  switch (`${request.method} ${action}`) {
    case 'GET messages':
      return Response.json(await history(id));
    case 'POST stop':
      return Response.json({ stopped: await stop(id) });
    case 'POST messages': {
      let text = '';
      for await (const part of request.setEncoding('utf8')) {
        text += part;
        if (text.length > LONGEST_MESSAGE) return Response.json({}, { status: 413 });
      }
      return send(id, text);
    }
    default:
      return Response.json({}, { status: 404 });
  }
}

// Next.js, Hono and Bun do this part for you: their routes return a Response.
const server = createServer(async (request, response) => {
  const { status, headers, body } = await route(request).catch((error) => {
    console.error(error.message);
    return Response.json({ code: error.code }, { status: isPawlError(error) ? 503 : 500 });
  });
  response.writeHead(status, Object.fromEntries(headers)).flushHeaders();
  // Without Readable.fromWeb: if the client has left, that stream gets no listener, and its error would end the process.
  await pipeline(body, response).catch((error) => console.error(error.message));
}).listen(process.env.PORT ?? 3000, '127.0.0.1');

await new Promise((resolve) => process.on('SIGTERM', resolve).on('SIGINT', resolve));
server.close();
// Each run is asked to finish, and saves its answer.
await pawl.close();
await redis.quit();
