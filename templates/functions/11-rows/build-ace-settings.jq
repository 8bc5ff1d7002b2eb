# Prints ace.yaml, which ACE cannot run without. JSON is valid YAML.
{postgres: {connection_timeout: 10}, cert_auth: {use_cert_auth: true},
  table_diff: {concurrency_factor: 1, max_diff_rows: 100000, compare_unit_size: 10000,
    diff_block_size: 10000, min_diff_block_size: 1, max_diff_block_size: 1000000,
    diff_batch_size: 1, max_diff_batch_size: 1000}}
