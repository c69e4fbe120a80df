// Runs empty jobs through BullMQ, and prints how many it has completed in a second.
// The arguments are HOST:PORT, the jobs before and in the measured time, and the number of producers, which is also that of workers.
import { Queue, Worker } from 'bullmq';

const [address, warmUp, jobs, clients] = process.argv.slice(2);
const [host, port] = address.split(':');
const connection = { host, port: Number(port) };
const some = (make) => Array.from({ length: Number(clients) }, make);

let onCompleted;
const queues = some(() => new Queue('mail', { connection }));
const workers = some(() => new Worker('mail', async () => {}, { connection }).on('completed', () => onCompleted()));
for (const client of [...queues, ...workers]) {
  client.on('error', (error) => { throw error; });
  await client.waitUntilReady();
}

// Each producer waits for the reply to one job before it adds the next.
async function rateOf(count) {
  const began = performance.now();
  let unsent = count, open = count;
  const completed = new Promise((resolve) => { onCompleted = () => --open === 0 && resolve(); });
  await Promise.all(queues.map(async (queue) => {
    while (unsent-- > 0) await queue.add('welcome', { to: 'someone' });
  }));
  await completed;
  return count / (performance.now() - began) * 1000;
}

await rateOf(Number(warmUp)); // loads the scripts, and warms up both sides
console.log(await rateOf(Number(jobs)));
await Promise.all([...queues, ...workers].map((client) => client.close()));
