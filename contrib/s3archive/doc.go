// Package s3archive keeps a continuous backup (package kvarchive) in a bucket of S3, or of a
// service with the same API. It is a module of its own, so that only its users depend on minio-go.
//
// The objects have the names that the files of kvarchive.Dir have, after a prefix. So a copy of
// them in a directory is an archive for kvctl. The kvctl of this module reads the bucket itself,
// and the command s3fetch downloads a single cut.
package s3archive
