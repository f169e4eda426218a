import { systemClock } from '../../../src/runtime/clock.ts';

/** The real clock, whose date can skip ahead as after a freeze. */
export function freezable() {
  let frozenMs = 0;
  const clock = new Proxy(systemClock, {
    get: (target, name) => {
      if (name === 'wallMs') return () => target.wallMs() + frozenMs;
      return typeof target[name] === 'function' ? target[name].bind(target) : target[name];
    },
  });
  const freeze = () => {
    frozenMs += 12_000;
  };
  return { clock, freeze };
}
