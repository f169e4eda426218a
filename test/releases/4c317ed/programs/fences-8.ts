import { Fence } from 'pawl/fences';

const fence = new Fence('cache');
const cache = new Map<string, string>();
fence.write(3n, () => cache.set('greeting', 'hello'));
console.log(fence.highest);
