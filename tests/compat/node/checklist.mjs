// Runs jobs with BullMQ as the manual's user "jobs", over TLS: node checklist.mjs HOST:PORT AUTHORITY
//
// After each line of input it waits for further jobs, and prints how many connections have closed so far. At the end
// of the input it waits for all jobs that it has added.

import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';

const [host, port] = process.argv[2].split(':');
let closed = 0;
const connection = {
  host, port: Number(port), db: 1, username: 'jobs', password: 'JOBS-PASSWORD',
  tls: { ca: readFileSync(process.argv[3]) },
  retryStrategy() {
    closed++;
    return 100;
  },
};

function report(error) {
  console.error(error.message);
  if (/NOPERM|NOAUTH|WRONGPASS|ACL failure/.test(error.message)) process.exit(1);
}

async function until(holds) {
  while (!(await holds())) await sleep(20);
}

const done = new Set();
const queue = new Queue('mail', { connection }).on('error', report);
const options = { connection, lockDuration: 2000, stalledInterval: 1000, maxStalledCount: 10, runRetryDelay: 100 };
const workers = [1, 2, 3].map(() => new Worker('mail', async (job) => void done.add(job.data), options).on('error', report));
await until(async () => (await queue.getWorkers()).length === workers.length);

const added = [];
let isAdding = true;
async function produce() {
  for (let n = 1; isAdding; n++) {
    await queue.add('send', n, { attempts: 5 }).then(() => added.push(n), report);
    await sleep(10);
  }
}
const producer = produce();

for await (const step of createInterface({ input: process.stdin })) {
  const want = done.size + 20;
  await until(() => done.size >= want);
  console.log(`${step}: ${closed} closed`);
}
isAdding = false;
await producer;
await until(() => added.every((n) => done.has(n)));
process.exit(0);
