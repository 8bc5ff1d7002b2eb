import { expect, test } from 'vitest';
import { digestJson, toCanonicalJson } from '../../../compiler/plan/digest.ts';

test.each([
  [{ b: 1, a: [true, null, 'x"y'] }, '{"a":[true,null,"x\\"y"],"b":1}'],
  [[{ z: {}, y: [] }], '[{"y":[],"z":{}}]'],
  ['é', '"é"'],
])('canonical text of %j', (value, want) => {
  expect(toCanonicalJson(value)).toBe(want);
});

test('the order of keys does not change the digest, the order of a list does', () => {
  expect(digestJson({ a: 1, b: 2 })).toBe(digestJson({ b: 2, a: 1 }));
  expect(digestJson([1, 2])).not.toBe(digestJson([2, 1]));
  expect(digestJson({})).toBe('44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a');
});
