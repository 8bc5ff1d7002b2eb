-- Starts the subscriptions that suspend-subscriptions.sql has stopped.
-- Writes: spock.sub_enable
SELECT spock.sub_enable(sub_name) FROM spock.subscription WHERE NOT sub_enabled
