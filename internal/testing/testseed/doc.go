// Package testseed gives tests their seeds. They are the same in every run, so that a test does not
// fail for a reason that has nothing to do with the change under test.
//
// All seeds derive from the environment variable TEST_SEED, which may be any text. The search
// (.ci/run long) sets a new one each time.
package testseed
