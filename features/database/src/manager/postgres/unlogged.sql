-- Makes the unlogged tables that have rows logged, and returns their names. The tables that they refer to and all sequences follow.
-- The app's queries would wait behind a lock that this waits for.
set lock_timeout = '5s';

create temporary table needed as
with recursive needed (relation) as (
    select oid from pg_class where relpersistence = 'u' and relkind in ('r', 'S') and pg_relation_size(oid) > 0
    union
    select confrelid from needed join pg_constraint on conrelid = relation
        join pg_class parent on parent.oid = confrelid and parent.relpersistence = 'u'
)
table needed;

do $$
declare
    next regclass;
begin
    loop
        -- A logged table must not refer to an unlogged one.
        select relation into next from needed join pg_class on oid = relation where relpersistence = 'u'
        order by exists (
            select from pg_constraint join pg_class parent on parent.oid = confrelid
            where conrelid = relation and confrelid <> relation and parent.relpersistence = 'u'
        )
        limit 1;
        exit when not found;
        execute format('alter table %s set logged', next);
    end loop;
end $$;

select string_agg(relation::regclass::text, ', ' order by relname) from needed join pg_class on oid = relation where relkind = 'r';
