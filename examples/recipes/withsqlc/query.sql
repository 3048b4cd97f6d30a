-- name: CreateOrder :one
insert into orders (id, customer, cents) values ($1, $2, $3) returning *;

-- name: CreateReward :exec
insert into rewards (customer, points) values ($1, $2);
