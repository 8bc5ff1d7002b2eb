-- Writes: DROP SCHEMA plan_comparison
DROP SCHEMA IF EXISTS plan_comparison CASCADE;
SELECT 'true'
