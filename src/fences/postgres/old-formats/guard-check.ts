/**
 * The PL/pgSQL block for triggers of revision 0. Their arguments are the mode and one resource, which is empty
 * if any resource is enough. These triggers can't be bypassed, so the hint suggests an audit instead.
 *
 * It calls `lacks`, `carried_resources` and `resource_of`, which only exist in the fences that can have such triggers.
 */
export function oldCheck(schema: string): string {
  return `DECLARE
  relation text := format('%I.%I', TG_TABLE_SCHEMA, TG_TABLE_NAME);
  needed text := TG_ARGV[1];
  carried text[];
  reason text;
  statement text;
  recorded text;
  outlined text;
  way text;
BEGIN
  IF TG_LEVEL = 'ROW' THEN
    IF TG_OP <> 'INSERT' THEN needed := ${schema}.resource_of(TG_ARGV[1], to_jsonb(OLD)); END IF;
    IF TG_OP = 'INSERT' OR (TG_OP = 'UPDATE' AND NOT ${schema}.lacks(needed)) THEN
      needed := ${schema}.resource_of(TG_ARGV[1], to_jsonb(NEW));
    END IF;
  END IF;
  carried := ARRAY(SELECT ${schema}.carried_resources(current_setting('${schema}.tokens', true)));
  reason := CASE WHEN cardinality(carried) = 0 THEN 'no token'
    WHEN needed <> '' AND needed <> ALL (carried) THEN 'token of another resource' ELSE 'stale token' END;
  IF TG_ARGV[0] = 'enforce' THEN
    RAISE EXCEPTION USING ERRCODE = CASE reason WHEN 'stale token' THEN 'PW001' ELSE 'PW002' END,
      SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME,
      MESSAGE = format('%s is fenced and refused this %s: its transaction carries %s%s.', relation, TG_OP,
          CASE reason WHEN 'no token' THEN 'no token' WHEN 'stale token' THEN 'a stale token' ELSE 'only the token of another resource' END,
          CASE WHEN needed = '' THEN '' ELSE format(' where it needs that of "%s"', needed) END)
        || CASE WHEN reason = 'stale token' THEN ' Stop, and acquire the lock again.'
             WHEN TG_OP = 'TRUNCATE' AND needed LIKE '%{%}%' THEN ' No token is that of all rows: delete them one by one, or remove the guard first.'
             WHEN needed = TG_ARGV[1] AND needed LIKE '%{%}%' THEN ' No token is for this row: one of its values contains the text between two columns of that name.'
               || ' Install the guard with another text there.'
             ELSE ' To fix it, acquire the lock and write through the tx of lease.transaction, or call lease.fence(tx) first'
               || format(' (from other languages: CALL ${schema}.admit(%L, TOKEN, TTL_MS)).', CASE needed WHEN '' THEN 'RESOURCE' ELSE needed END) END,
      HINT = 'To allow and record such writes, run pawl fence install again with the same options, but with --audit instead of --enforce.';
  END IF;
  statement := concat(txid_current(), ' ', statement_timestamp());
  recorded := current_setting('${schema}.recorded', true);
  IF recorded IS NULL OR NOT starts_with(recorded, statement) THEN recorded := statement; END IF;
  way := concat(chr(30), relation, ' ', TG_OP, ' ', reason, chr(30));
  IF strpos(recorded, way) > 0 THEN
    IF TG_LEVEL = 'STATEMENT' THEN RETURN NULL; END IF;
    RETURN CASE TG_OP WHEN 'DELETE' THEN OLD ELSE NEW END;
  END IF;
  PERFORM set_config('${schema}.recorded', recorded || way, true);
  BEGIN
    outlined := ${schema}.outline(current_query());
    way := md5(concat_ws(chr(1), relation, TG_OP, reason, current_setting('application_name'), session_user, outlined));
    IF current_setting('transaction_isolation') = 'read committed' THEN
      UPDATE ${schema}.unfenced u SET count = u.count + 1, last_at = clock_timestamp()
        WHERE u.id = (SELECT o.id FROM ${schema}.unfenced o WHERE o.path = way LIMIT 1 FOR UPDATE SKIP LOCKED);
    END IF;
    IF current_setting('transaction_isolation') <> 'read committed' OR NOT FOUND THEN
      INSERT INTO ${schema}.unfenced (path, relation, operation, reason, application, role, query, count, first_at, last_at) VALUES
        (way, relation, TG_OP, reason, current_setting('application_name'), session_user, outlined, 1, clock_timestamp(), clock_timestamp());
    END IF;
  EXCEPTION WHEN OTHERS THEN
    RAISE WARNING 'pawl could not record an unfenced write to %: %', relation, SQLERRM;
  END;
  IF TG_LEVEL = 'STATEMENT' THEN RETURN NULL; END IF;
  RETURN CASE TG_OP WHEN 'DELETE' THEN OLD ELSE NEW END;
END;`;
}
