// tls.mjs CA ADDRESS [CERT KEY]
// Prints the reply to a PING of ioredis, or the error.
import { readFileSync } from 'node:fs'
import Redis from 'ioredis'

const [authority, address, ...own] = process.argv.slice(2)
const [host, port] = address.split(':')
const [ca, cert, key] = [authority, ...own].map((name) => readFileSync(name))
const client = new Redis({ host, port: Number(port), tls: { ca, cert, key }, connectTimeout: 60000, retryStrategy: () => null })
client.on('error', (error) => console.log(error.message))
console.log(await client.ping().catch((error) => error.message))
process.exit(0)
