import { onTestFinished } from 'vitest';
import type { Engine } from '../../src/engines/engine.ts';
import { connect } from '../../src/index.ts';

/** An engine and a client on it. Both are closed at the end of the test. */
export async function clientOn(opening: Engine | Promise<Engine>) {
  const engine = await opening;
  onTestFinished(() => engine.close());
  const pawl = await connect(engine);
  onTestFinished(() => pawl.close());
  return { engine, pawl };
}
