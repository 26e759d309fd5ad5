// Package bucket opens an archive in S3 for the commands of this module. It takes the credentials
// from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN, and from nowhere else.
package bucket
