// Package bucket opens an archive in S3 for the commands of this module. It takes the first
// credentials that it finds: in the variables of AWS, in a profile, or in the role of the pod or
// the machine.
//
// The last of these asks the cloud's metadata address. So a test without keys must set
// AWS_CONTAINER_CREDENTIALS_FULL_URI to a server of its own.
package bucket
