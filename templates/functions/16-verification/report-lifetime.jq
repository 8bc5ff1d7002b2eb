# For how many seconds the recovery host relies on another host's verification of a database.
def report_lifetime: 900;
