-- Rebuilds the indexes that another version of ICU has sorted, in one transaction.
-- :is_forced: the recorded versions say nothing, because pg_upgrade has replaced them.
begin;

create temporary table stale on commit drop as
select oid from pg_collation
where collprovider in ('i', 'b') and (:is_forced or collversion is distinct from pg_collation_actual_version(oid))
union
select pg_collation.oid from pg_collation, pg_database
where collprovider = 'd' and datname = current_database() and datlocprovider in ('i', 'b')
    and (:is_forced or datcollversion is distinct from pg_database_collation_actual_version(pg_database.oid));

-- Keys of these types have no collation of their own, but can contain text that has one.
create temporary table containers on commit drop as
select oid from pg_opclass
where opcintype in ('record'::regtype, 'anyarray'::regtype, 'anyrange'::regtype, 'anymultirange'::regtype, 'jsonb'::regtype)
    and exists (
        select oid from stale
        intersect (select attcollation from pg_attribute union select rngcollation from pg_range)
    );

select format('reindex index %s', indexrelid::regclass)
from pg_index join pg_class on pg_class.oid = indexrelid
-- A failed CREATE INDEX CONCURRENTLY leaves an index that nothing reads, and that would fail again.
where indisvalid and relkind = 'i' and relpersistence <> 't' and relnamespace <> 'pg_catalog'::regnamespace and (
    indcollation::oid[] && array(table stale)
    or indclass::oid[] && array(table containers)
    or array(select found[1]::oid from regexp_matches(concat(indexprs, indpred), ':inputcollid (\d+)', 'g') found) && array(table stale)
) \gexec

select format('alter collation %s refresh version', oid::regcollation)
from pg_collation where collprovider <> 'd' and oid in (table stale) \gexec
select format('alter database %I refresh collation version', current_database())
from pg_collation where collprovider = 'd' and oid in (table stale) \gexec

-- A replica must have all of this, also what an interrupted attempt has committed. A commit waits only if it has written something.
set local synchronous_commit = on;
select pg_logical_emit_message(true, 'regrow', 'collations');
commit;
