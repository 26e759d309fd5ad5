// Drives ioredis. Arguments: single or cluster, host, port.
import assert from 'node:assert/strict'
import Redis from 'ioredis'

const [mode, host, port] = process.argv.slice(2)
const options = { host, port: Number(port) }
const r = mode === 'cluster' ? new Redis.Cluster([options]) : new Redis(options)

for (let i = 0; i < 20; i++) {
  const key = `io${i}`
  assert.deepEqual(await r.pipeline().set(key, 1).incr(key).exec(), [[null, 'OK'], [null, 2]])
  assert.deepEqual(await r.multi().incr(key).get(key).exec(), [[null, 3], [null, '3']])
}
await r.watch('io0')
await r.set('io0', 'other')
assert.equal(await r.multi().set('io0', 'mine').exec(), null)
await r.quit()
console.log('ok')
