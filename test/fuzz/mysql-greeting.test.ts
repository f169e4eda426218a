import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { capabilitiesIn } from '../../src/engines/mysql/optional-tls.ts';

it("reads the flags of a MySQL server's greeting, and none from a truncated one", () => {
  const version = fc.stringMatching(/^[\w.-]{0,30}$/);
  const filling = fc.uint8Array({ minLength: 13, maxLength: 13 });
  fc.assert(
    fc.property(version, filling, fc.nat(0xffff), fc.nat(), (text, bytes, flags, cut) => {
      const packet = Buffer.from([10, ...Buffer.from(text), 0, ...bytes, flags & 0xff, flags >> 8]);
      expect(capabilitiesIn(packet)).toBe(flags);
      expect(capabilitiesIn(packet.subarray(0, cut % packet.length))).toBeUndefined();
    }),
  );
});

it('finds no flags in any other packet from MySQL', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => {
      fc.pre(bytes[0] !== 10);
      expect(capabilitiesIn(Buffer.from(bytes))).toBeUndefined();
    }),
  );
});
