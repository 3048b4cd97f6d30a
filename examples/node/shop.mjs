// A service in Node that writes events and handles them: see docs/reference/languages.md. Run `npm ci` first.
import { createHmac, timingSafeEqual } from 'node:crypto'
import { createServer } from 'node:http'
import pg from 'pg'

const usage = `shop.mjs order ID CENTS   stores an order and its event in one transaction
shop.mjs serve PORT       handles the events: one invoice for each order`
const maxBody = 1 << 20 // max_payload of NATS

function env(name) {
  if (!process.env[name]) throw new Error(`set ${name}`)
  return process.env[name]
}

async function placeOrder(pool, id, cents) {
  const db = await pool.connect()
  try {
    await db.query('begin')
    await db.query('insert into shop_order values ($1, $2) on conflict do nothing', [id, cents])
    const { rows } = await db.query(
      "select mesh.write('billing', 'order.placed', 'order', $1, $2, idempotency_key => $3) as event",
      [id, JSON.stringify({ order: id, cents }), `billing:order:place:${id}`],
    )
    await db.query('commit')
    return rows[0].event.id
  } catch (error) {
    await db.query('rollback')
    throw error
  } finally {
    db.release()
  }
}

// Checks the signature of Standard Webhooks. A request has several while a secret is rotated.
function isSigned(key, headers, body) {
  const timestamp = headers['webhook-timestamp']
  if (!(Math.abs(Date.now() / 1000 - Number(timestamp)) <= 300)) return false
  const mac = createHmac('sha256', key).update(`${headers['webhook-id']}.${timestamp}.`).update(body)
  const expected = Buffer.from(`v1,${mac.digest('base64')}`)
  const signatures = (headers['webhook-signature'] ?? '').split(' ').map((s) => Buffer.from(s))
  return signatures.some((s) => s.length === expected.length && timingSafeEqual(s, expected))
}

// Returns the status and text of the answer. An event may come twice: the primary key keeps it to one invoice.
async function invoice(pool, body) {
  let order
  try {
    order = JSON.parse(body)
  } catch {
    return [422, 'the payload is no order']
  }
  if (!(order?.cents > 0)) return [422, 'cents must be positive'] // a dead letter
  await pool.query('insert into shop_invoice values ($1, $2) on conflict do nothing', [order.order, order.cents])
  return [200, 'invoiced']
}

async function handleEvent(pool, key, request) {
  if (!(Number(request.headers['content-length']) <= maxBody)) return [413, 'too large']
  const body = Buffer.concat(await request.toArray())
  if (!isSigned(key, request.headers, body)) return [401, 'wrong signature']
  if (request.headers['webhook-event-type'] !== 'order.placed') return [422, 'unknown event type']
  return invoice(pool, body)
}

async function openDatabase() {
  const pool = new pg.Pool({ connectionString: env('JETMESH_DATABASE_URL'), allowExitOnIdle: true })
  pool.on('error', (error) => console.error(error.message)) // of an idle connection, which the pool replaces
  await pool.query(`create table if not exists shop_order (id text primary key, cents int not null);
    create table if not exists shop_invoice (order_id text primary key, cents int not null)`)
  return pool
}

const [command, ...args] = process.argv.slice(2)
if (command === 'order' && args.length === 2) {
  console.log(await placeOrder(await openDatabase(), args[0], Number(args[1])))
} else if (command === 'serve' && args.length === 1) {
  const key = Buffer.from(env('WEBHOOK_SECRET').replace(/^whsec_/, ''), 'base64')
  const pool = await openDatabase()
  const server = createServer(async (request, response) => {
    const [status, text] = await handleEvent(pool, key, request).catch((error) => [500, error.message]) // retried
    response.writeHead(status).end(text)
  })
  server.listen(Number(args[0]), '127.0.0.1', () => console.log(`listening on http://127.0.0.1:${server.address().port}`))
} else {
  console.error(usage)
  process.exit(2)
}
