# Redacts the secrets in a database's spec. The API does not hide secrets that are in free-form fields, such as scripts,
# backup options and Postgres settings.
def is_secret: test("passw|passphrase|[-_]pass$|secret|token|[-_]key$|://[^/ ]*@"; "i");
# Whether a pgBackRest option is known to contain no secret. All other options are redacted.
def is_harmless_option:
  test("^(repo[0-9]+-)?(path|cipher-type|retention-.*|bundle|block|s3-uri-style|storage-port)$");
# Redacts the value of each entry of an object that meets the condition.
def hide(condition): with_entries(if condition then .value = "REDACTED" else . end);

.spec |= walk(if type != "object" then . else
  (.custom_options, .restore_options | objects) |= hide(.key | is_harmless_option | not)
  | (.scripts | objects) |= map_values(map("REDACTED"))
  | (.pg_hba_conf | arrays) |= map(if test("(passwd|secrets?)=") then "REDACTED" else . end)
  | (.postgresql_conf | objects) |= hide(.key != "password_encryption" and (.value | tostring | is_secret))
  | hide(.key != "password_encryption" and (.key | is_secret))
end)
