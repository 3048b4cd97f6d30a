-- What the business has done, by its own tables.
with written (consumer, fact) as (
    select 'mall-order-status', id || ':v' || generate_series(2, version) from mall.orders
    union all
    select 'mall-after-sale-status', id || ':v' || generate_series(1, version) from mall.after_sale
    union all
    select 'blog-article-status', id || ':v' || generate_series(2, version) from blog.article
    union all
    select 'forum-report-status', id || ':v' || generate_series(2, version) from forum.report
    union all
    select 'money-balance-ledger', 'money-balance:ledger:' || idempotency_key from money.ledger
    union all
    select 'money-web3-settlement', 'money-web3:settlement:' || transaction_id from cashier.payment_transaction where kind = 'web3-settlement'
    union all
    select distinct 'cashier-payment-callback', 'cashier-payment:callback:' || (c->>'eventType') || ':' ||
        encode(sha256(convert_to(concat_ws(e'\n', provider, c->>'outTradeNo', c->>'transactionId', c->>'tradeStatus'), 'utf8')), 'hex')
    from cashier.callback_log, lateral (select convert_from(body, 'utf8')::jsonb) as callback (c) where outcome in ('settled', 'repeated')
), handled as (
    select consumer, fact, count(*) as effects from books.entry group by consumer, fact
), subscriber (consumer, event_type) as (
    values ('mall-order-status', 'mall.order.status-changed'), ('mall-after-sale-status', 'mall.after-sale.status-changed'),
        ('blog-article-status', 'blog.article.status-changed'), ('money-balance-ledger', 'money.balance.ledger.applied')
), unhandled as (
    select consumer, status, next_retry_at, aggregate_id, payload, regexp_replace(idempotency_key, '^money-balance-ledger:', '') as key
    from mesh.outbox where status <> 'dispatched' and consumer in (select consumer from written)
    union all
    -- Published events that the relay has not copied yet.
    select consumer, 'pending', null, aggregate_id, payload, idempotency_key
    from subscriber left join mesh.topic_subscriber using (consumer, event_type) join mesh.topic_event using (event_type)
    where position is null or position > coalesce(place, 0)
), remaining as (
    select consumer, status, next_retry_at, case when consumer like '%-status'
        then aggregate_id || ':v' || (convert_from(payload, 'utf8')::jsonb->>'version') else key end as fact
    from unhandled
)
select consumer, count(w), count(h),
    count(*) filter (where h is null and (r.status in ('pending', 'dispatching') or r.status = 'failed' and r.next_retry_at is not null)),
    count(*) filter (where h is null and r.status = 'failed' and r.next_retry_at is null),
    count(*) filter (where h is null and r.status = 'skipped'),
    count(*) filter (where h is null and r is null),
    count(*) filter (where h.effects > 1),
    count(*) filter (where w is null)
from written w full join handled h using (consumer, fact) left join remaining r using (consumer, fact)
group by consumer order by consumer
