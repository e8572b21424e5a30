-- Adds a foreign key again, and says how that went. Null: the key is there, or its table is gone too.
create function pg_temp.regrow_add_reference(of_table text, key text, definition text) returns text language plpgsql as $$
declare
    addition text := format('alter table %s add constraint %s %s', of_table, key, definition);
begin
    if to_regclass(of_table) is null
        or exists (select from pg_constraint where conrelid = to_regclass(of_table) and quote_ident(conname) = key)
    then
        return null;
    end if;
    execute addition;
    return 'is back';
exception when others then
    return format('is not back: %s. Repair that, and run: %s', sqlerrm, addition);
end $$;
