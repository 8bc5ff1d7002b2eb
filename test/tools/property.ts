// fast-check, with the same cases in every run. PLAN_FUZZ_SEED=N tries others.
import * as fc from 'fast-check';

fc.configureGlobal({ seed: Number(process.env.PLAN_FUZZ_SEED ?? 1) });

export { fc };
