// Package testdir moves the temporary files of tests into memory.
//
// Tests in virtual time open thousands of stores and voters, and wait for real flushes that prove
// nothing: their crashes are copies of directories. The files stay real, and so do Badger and
// bbolt. Tests that are about disks do not use this package.
package testdir
