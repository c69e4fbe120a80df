// Makes the calls of node-redis on Bloom filters, in both protocols: node filters.mjs HOST:PORT
import { deepEqual } from 'node:assert/strict';
import { createClient, RESP_TYPES } from 'redis';

for (const RESP of [2, 3]) {
  const client = await createClient({ url: `redis://${process.argv[2]}`, RESP }).connect();
  const { bf } = client;
  const key = `node-redis${RESP}`;
  deepEqual(await bf.reserve(key, 0.001, 2, { EXPANSION: 2 }), 'OK');
  deepEqual(await bf.add(key, '1'), true);
  deepEqual(await bf.mAdd(key, ['1', '2', '3']), [false, true, true]);
  deepEqual(await bf.insert(key, '4', { NOCREATE: true }), [true]);
  deepEqual(await bf.exists(key, '4'), true);
  deepEqual(await bf.card(key), 4);
  deepEqual(Object.values(await bf.info(key)), [6, 184, 2, 4, 2]);
  const scan = (iterator) => client.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer }).bf.scanDump(key, iterator);
  for (let piece = await scan(0); piece.iterator !== 0; piece = await scan(piece.iterator)) {
    await bf.loadChunk(`${key}copy`, piece.iterator, piece.chunk);
  }
  deepEqual(await bf.mExists(`${key}copy`, ['1', '4', '5']), [true, true, false]);
  await client.close();
}
console.log('passed');
