-- The statement of an account: its own events, and the transfers from and to it that were started. Deploy it beside the
-- samples `transfer` and `account`:
--
--     stead deploy statement.sql
--     curl 'localhost:8080/views/statement/of?account=7'

create table entries (
    account text not null,
    at integer not null,
    entity text not null,
    sequence integer not null,
    what text not null,
    amount integer,
    other_account text,
    primary key (account, at, entity, sequence)
) without rowid;

-- on: account/deposited, account/withdrawn, account/hold-placed, account/hold-captured, account/hold-released, account/closed
insert into entries values (@id, @time, @entity, @sequence, @event, :amount, null);

-- on: transfer/started
insert into entries values (:from, @time, @entity, @sequence, 'transfer-started', :amount, :to);
insert or ignore into entries values (:to, @time, @entity, @sequence, 'transfer-started', :amount, :from);

-- query: of(account text, count integer = 50)
select at, what, amount, other_account, entity from entries
where account = :account
order by at desc, entity, sequence desc limit :count;
