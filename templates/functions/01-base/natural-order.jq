# Orders the names of hosts, nodes, instances and databases as people expect, with n2 before n10. In bash, sort -V
# does the same.
def natural_key: [[strings | scan("[0-9]+|[^0-9]+") | if test("^[0-9]") then tonumber else . end], .];
def unique_names: unique_by(natural_key);
