// Package dircopy copies a directory as the death of a process would leave it, for tests and
// examples. The copy takes the place of the original: if a file contains its own identity
// (disk.FileID), the copied file contains that of the copy.
//
// [Search] looks for a text in the files of such a directory.
package dircopy
