-- The tables of a fleet in PostgreSQL, and one function for each kind of write.

create table suture_fleet (
    schema integer not null,
    holder text,
    address text,
    -- It also reaches into the past. So a lease ends when the clock is set back.
    valid tstzrange not null default 'empty',
    -- The term. Its timeline rises with that of the WAL, and also when a restored dump resets that.
    timeline bigint not null default 0,
    epoch bigint not null default 0,
    wal_timeline bigint not null default 0,
    checkpoint text
);
create table suture_log (number bigint primary key, entry bytea not null);
create table suture_item (key bytea primary key, value bytea not null);
insert into suture_fleet (schema) values (1);

-- pg_control_checkpoint() would show a promotion only after the next checkpoint.
create function suture_wal_timeline() returns bigint language sql as $$
    select ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint
$$;

create function suture_begin_write() returns void language plpgsql as $$
begin
    set local lock_timeout = '4s';
    if current_setting('synchronous_commit') = 'off' then
        set local synchronous_commit = on;
    end if;
end $$;

-- Fails if the term has ended. Otherwise the term lasts at least until the commit.
create function suture_fence(my_timeline bigint, my_epoch bigint) returns void language plpgsql as $$
begin
    perform from suture_fleet
        where holder is not null
            and (timeline, epoch, wal_timeline) = (my_timeline, my_epoch, suture_wal_timeline())
        for update;
    if not found then
        raise 'the term has ended' using errcode = 'SU001';
    end if;
end $$;

create function suture_lease(me text, my_address text, life interval)
returns setof suture_fleet language plpgsql as $$
declare
    wal bigint := suture_wal_timeline();
begin
    perform suture_begin_write();
    -- A leader that froze just before its commit still locks the row. End its session.
    perform pg_terminate_backend(session.pid) from suture_fleet fleet, pg_stat_activity session
        where not fleet.valid @> clock_timestamp() and session.backend_xid = fleet.xmax
            and session.usename = current_user and session.wait_event = 'ClientRead';
    update suture_fleet
        set holder = me,
            address = my_address,
            valid = tstzrange(clock_timestamp() - life, clock_timestamp() + life),
            timeline = timeline + case when wal < wal_timeline then 1 else wal - wal_timeline end,
            epoch = epoch + case when holder = me and wal = wal_timeline then 0 else 1 end,
            wal_timeline = wal
        where holder = me or not valid @> clock_timestamp();
    return query select * from suture_fleet;
end $$;

create function suture_release(my_timeline bigint, my_epoch bigint) returns void language plpgsql as $$
begin
    perform suture_begin_write();
    update suture_fleet set holder = null, valid = 'empty' where (timeline, epoch) = (my_timeline, my_epoch);
end $$;

create function suture_append(my_timeline bigint, my_epoch bigint, start bigint, entries bytea[], signed text)
returns void language plpgsql as $$
declare
    size bigint;
    stored bytea[];
begin
    perform suture_begin_write();
    perform suture_fence(my_timeline, my_epoch);
    size := (select coalesce(max(number) + 1, 0) from suture_log);
    stored := array(select entry from suture_log where number >= start order by number limit cardinality(entries));
    if start > size or stored <> entries[1:cardinality(stored)] then
        raise 'the logs differ' using errcode = 'SU002';
    end if;
    insert into suture_log
        select start + place - 1, entry from unnest(entries) with ordinality as given (entry, place)
        where start + place > size;
    update suture_fleet set checkpoint = signed where start + cardinality(entries) >= size;
end $$;

create function suture_put(my_timeline bigint, my_epoch bigint, new_key bytea, new_value bytea)
returns void language plpgsql as $$
begin
    perform suture_begin_write();
    insert into suture_item values (new_key, new_value) on conflict (key) do update set value = excluded.value;
    -- The fence comes last, so that a large value doesn't delay the renewal of the lease.
    perform suture_fence(my_timeline, my_epoch);
end $$;
