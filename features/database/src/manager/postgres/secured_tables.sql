-- The tables with row-level security, each as `decide::row_security::SecuredTable`.
-- PostgreSQL does not record what a function uses, so a function counts as using each name in its text.
with recursive routines as (
    select oid, lower(proname) as name, prosecdef,
        regexp_split_to_array(lower(concat(prosrc, ' ', pg_get_function_sqlbody(oid))), '\W+') as words
    from pg_proc where pronamespace not in ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)
        and oid not in (select objid from pg_depend where classid = 'pg_proc'::regclass and deptype = 'e')
), used (routine, word) as (
    select oid, unnest(words) from routines
    union
    select routine, unnest(words) from used join routines on name = word
)
select coalesce(json_agg(json_build_object(
    'name', secured.oid::regclass::text,
    'owner', pg_get_userbyid(relowner),
    'is_forced', relforcerowsecurity,
    'policies', array(
        select json_build_object(
            'name', polname,
            'roles', array(select rolname from pg_roles where oid = any (polroles)),
            'reads_role', concat(pg_get_expr(polqual, polrelid), ' ', pg_get_expr(polwithcheck, polrelid))
                ~ '\m(CURRENT_USER|CURRENT_ROLE|SESSION_USER|USER|pg_has_role)\M'
            or exists (
                select from pg_depend join used on refclassid = 'pg_proc'::regclass and refobjid = routine
                where classid = 'pg_policy'::regclass and objid = pg_policy.oid
                    and word in ('current_user', 'current_role', 'session_user', 'pg_has_role')
            )
        ) from pg_policy where polrelid = secured.oid
    ),
    'exempt_reader', (
        select 'the view ' || reader.oid::regclass::text
        from pg_depend join pg_rewrite on classid = 'pg_rewrite'::regclass and objid = pg_rewrite.oid
            join pg_class reader on reader.oid = ev_class
        where refobjid = secured.oid and reader.relkind in ('v', 'm')
            and not coalesce(reader.reloptions && '{security_invoker=true,security_invoker=on}', false)
        union all
        select 'the function ' || oid::regprocedure::text from routines join used on routine = oid
        where prosecdef and word = lower(secured.relname)
        limit 1
    )
) order by secured.oid), '[]') from pg_class secured where relrowsecurity
