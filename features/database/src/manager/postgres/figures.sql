-- The figures of a primary, as `decide::primary::Figures`.
with own as (
    select left(pg_walfile_name(pg_current_wal_lsn()), 8) as timeline
), unarchived as (
    select modification from pg_ls_archive_statusdir() where name like '%.ready'
)
select json_build_object(
    -- A DROP DATABASE that was interrupted leaves the limit -2.
    'size_bytes', (select pg_database_size(oid) from pg_database where datname = 'app' and datconnlimit <> -2),
    'free_connections', current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
        - (select count(*) from pg_stat_activity where backend_type = 'client backend'),
    'lag_bytes', (
        select json_object_agg(application_name, greatest(pg_current_wal_lsn() - replay_lsn, 0))
        from pg_stat_replication where state = 'streaming'
    ),
    'voter_positions', (
        select json_agg(replay_lsn - '0/0' order by replay_lsn desc)
        from pg_stat_replication where sync_state = 'quorum' and replay_lsn is not null
    ),
    'log', json_build_object(
        'timeline', ('x' || timeline)::bit(32)::bigint,
        'position', pg_current_wal_lsn() - '0/0',
        'history', pg_read_file('pg_wal/' || timeline || '.history', 0, 1 << 24, true)
    ),
    'unarchived_segments', (select count(*) from unarchived),
    'unarchived_seconds', (select extract(epoch from now() - min(modification)) from unarchived)
) from own
