-- A dashboard over all carts. Deploy it beside the sample:
--
--     stead deploy sales.sql
--     curl 'localhost:8080/views/sales/by-hour?hours=24'
--
-- With the header `Accept: text/event-stream`, the rows come again after each change.

create table items (
    cart text not null,
    sku text not null,
    quantity integer not null,
    unit_price integer not null,
    primary key (cart, sku)
);

create table carts (
    cart text primary key,
    changed_at integer not null,
    bought_at integer
);

create index carts_by_purchase on carts (bought_at);

-- on: cart/item-added
insert into items values (@id, :sku, :quantity, :unit_price)
    on conflict do update
    set quantity = quantity + excluded.quantity, unit_price = excluded.unit_price;
insert into carts values (@id, @time, null)
    on conflict do update set changed_at = @time;

-- on: cart/item-removed
update items set quantity = quantity - :quantity where cart = @id and sku = :sku;
delete from items where cart = @id and sku = :sku and quantity <= 0;
update carts set changed_at = @time where cart = @id;

-- on: cart/checked-out
update carts set bought_at = @time where cart = @id;

-- on: cart/@deleted
delete from items where cart = @id;
delete from carts where cart = @id;

-- query: by-hour(hours integer = 24)
select strftime('%Y-%m-%d %H:00', bought_at / 1000, 'unixepoch') as hour,
       count(distinct cart) as carts,
       sum(quantity * unit_price) as revenue
from carts join items using (cart)
where bought_at is not null
group by hour order by hour desc limit :hours;

-- query: best-sellers(count integer = 10)
select sku, sum(quantity) as sold
from carts join items using (cart)
where bought_at is not null
group by sku order by sold desc, sku limit :count;

-- query: abandoned(before integer, count integer = 100)
select cart, changed_at from carts
where bought_at is null and changed_at < :before
  and exists (select 1 from items where items.cart = carts.cart)
order by changed_at limit :count;
