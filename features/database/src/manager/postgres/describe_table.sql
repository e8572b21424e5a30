-- The table :'table' as `decide::tables::Table`, or null. It has its schema.
select coalesce((select json_build_object(
    'name', oid::regclass::text,
    'columns', array(
        select quote_ident(attname) from pg_attribute
        where attrelid = pg_class.oid and attnum > 0 and not attisdropped and attgenerated = '' order by attnum
    ),
    'primary_key', array(
        select quote_ident(attname) from pg_constraint join pg_attribute on attrelid = conrelid and attnum = any (conkey)
        where conrelid = pg_class.oid and contype = 'p'
    ),
    'is_partitioned', relkind = 'p',
    'parts', array(select oid::regclass::text union select relid::text from pg_partition_tree(oid)),
    'is_forced', relforcerowsecurity,
    'creation_as_partition', (
        select format('create table %s partition of %s %s;', oid::regclass, inhparent::regclass, pg_get_expr(relpartbound, oid))
        from pg_inherits where inhrelid = pg_class.oid and relispartition and relkind = 'r'
    ),
    'insert_triggers', array(
        select quote_ident(tgname) from pg_trigger
        where tgrelid = pg_class.oid and not tgisinternal and tgenabled = 'O' and tgtype & 4 = 4
    ),
    'references', array(
        select json_build_object('table', conrelid::regclass::text, 'name', quote_ident(conname), 'definition', pg_get_constraintdef(key.oid))
        from pg_constraint key where confrelid = pg_class.oid and contype = 'f' and conparentid = 0
    ),
    'sequences', array(
        -- A condition on the value itself would read all sequences, and fail at an unlogged one that a restore has left empty.
        select to_json(own) from (
            select seqrelid::regclass::text as name, pg_sequence_last_value(seqrelid) as last_value
            from pg_sequence join pg_depend on classid = 'pg_class'::regclass and objid = seqrelid
            where refobjid = pg_class.oid
        ) own where last_value is not null
    )
) from pg_class where oid = to_regclass(:'table') and relkind in ('r', 'p')), 'null')
