// Drives node-redis and connect-redis. Arguments: single or cluster, host, port.
import assert from 'node:assert/strict'
import { RedisStore } from 'connect-redis'
import session from 'express-session'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createClient, createCluster, WatchError } from 'redis'

const [mode, host, port] = process.argv.slice(2)
const options = { socket: { host, port: Number(port) } }
const r = mode === 'cluster' ? createCluster({ rootNodes: [options] }) : createClient(options)
await r.connect()

const keys = Array.from({ length: 20 }, (_, i) => `node${i}`)
await Promise.all(keys.map(key => r.set(key, '1')))
for (const key of keys) {
  assert.deepEqual(await r.multi().incr(key).get(key).exec(), [2, '2'])
  assert.deepEqual(await r.multi().incr(key).get(key).execAsPipeline(), [3, '3'])
}
if (mode === 'single') {
  await r.watch('node0')
  await r.set('node0', 'other')
  await assert.rejects(r.multi().set('node0', 'mine').exec(), WatchError)
}

const store = new RedisStore({ client: r })
const sessions = session({ store, secret: 'test', resave: false, saveUninitialized: false })
const web = createServer((req, res) => sessions(req, res, () => {
  if (req.url === '/logout') return req.session.destroy(() => res.end('gone'))
  if (req.url === '/login') req.session.user = 'ada'
  res.end(req.session.user ?? 'nobody')
})).listen(0, '127.0.0.1')
await once(web, 'listening')
let cookie = ''
for (const [path, want] of [['login', 'ada'], ['', 'ada'], ['logout', 'gone'], ['', 'nobody']]) {
  const res = await fetch(`http://127.0.0.1:${web.address().port}/${path}`, { headers: { cookie } })
  cookie ||= res.headers.get('set-cookie').split(';')[0]
  assert.equal(await res.text(), want)
  assert.equal(await store.length(), want === 'ada' ? 1 : 0)
}
web.close()
await r.close()
console.log('ok')
