with held as (
    select split_part(key, '/', 1)::uuid as saga, count(*) as services
    from (select key from stock.reservation union all select key from cards.charge union all select key from shipping.parcel) keys
    group by saga
)
select format('saga %s is %s, and %s of 3 services hold something for it', id, outcome, coalesce(services, 0))
from mesh.saga left join held on saga = id
where name = 'place-order' and coalesce(services, 0) <> case outcome when 'committed' then 3 when 'compensated' then 0 else coalesce(services, 0) end
union all
select format('saga %s is %s, and its order %s is %s', s.id, outcome, request_id, case when o.id is null then 'missing' else 'there' end)
from mesh.saga s left join shop.orders o on o.id = request_id
where service = 'shop' and (outcome = 'committed') <> (o.id is not null)
