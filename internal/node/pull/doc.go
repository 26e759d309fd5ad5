// Package pull carries the streams of wire.ProtoWatch. A node sends one request, and its peer
// answers with any number of frames. Watches pull a group's changes that way, and backups
// its data.
package pull
