import { testOverAServer } from './over-a-server.ts';

testOverAServer({ long: false });
