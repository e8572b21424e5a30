-- The tables with row-level security, each as `decide::row_security::SecuredTable`.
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
        ) from pg_policy where polrelid = secured.oid
    ),
    'exempt_reader', (
        select 'the view ' || reader.oid::regclass::text
        from pg_depend join pg_rewrite on classid = 'pg_rewrite'::regclass and objid = pg_rewrite.oid
            join pg_class reader on reader.oid = ev_class
        where refobjid = secured.oid and reader.relkind in ('v', 'm')
            and not coalesce(reader.reloptions && '{security_invoker=true,security_invoker=on}', false)
        union all
        select 'the function ' || oid::regprocedure::text from pg_proc
        where prosecdef and strpos(lower(concat(prosrc, pg_get_function_sqlbody(oid))), lower(secured.relname)) > 0
        limit 1
    )
) order by secured.oid), '[]') from pg_class secured where relrowsecurity
