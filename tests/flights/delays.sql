-- The flights of each airline by hour, and the incidents. AIRLINES is replaced by rows from the data set.
create table airlines as select column1 as code, column2 as name from (values AIRLINES);
create table hours (
    airline text,
    hour integer,
    flights integer not null,
    delay integer not null,
    primary key (airline, hour)
);
create table incidents (airline text primary key, opened integer not null, alarms integer not null);

-- on: sensor/readings-reported
insert into hours
    select name, (reading.value ->> 'at_ms') / 3600000, count(*), sum(reading.value ->> 'value')
    from airlines, json_each(@data, '$.readings') as reading
    where code = @id
    group by 1, 2
    on conflict do update
    set flights = flights + excluded.flights, delay = delay + excluded.delay;

-- on: incident/opened
insert into incidents select name, 1, :alarms from airlines where code = @id
    on conflict do update set opened = opened + 1, alarms = alarms + excluded.alarms;
