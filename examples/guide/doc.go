// Package guide is the shop that docs/guide shows, with a file for each page. Its tests run most of the code.
package guide

// Tables are the shop's own.
const Tables = `
	create table orders (id text primary key, customer text not null, cents bigint not null, status text not null default 'placed', receipt text);
	create table members (name text primary key, points bigint not null);
	create table payments (order_id text primary key, cents bigint not null);
	create table parcels (order_id text primary key);
	create table order_view (id text primary key, customer text, status text not null default 'placed');
	create table revenue (order_id text primary key, cents bigint not null);
	create table sales (id text primary key, receipt text not null);
	create table stock (item text primary key, count int not null)`
