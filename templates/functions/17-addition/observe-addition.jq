# Reads what is known so far, and then the request, the description and the removal record of a database. Prints its
# observation.
input as $known | input as $request | input as {$id, $state} | input as $record
| def is_named($option): $id | IN($option / "," | .[]);
$known + {$id, $request, $state, $record,
  is_cancelling: is_named($cancelling), skips_verification: is_named($skipped)}
