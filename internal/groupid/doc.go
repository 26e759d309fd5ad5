// Package groupid puts the time of a restore into the IDs of the groups that hold its data.
//
// A restore takes the LSNs back, and package kvlock has to raise its tokens above those that
// were lost. The ID is the place for that time, because each write returns it in its version, and
// because every release stores it and passes it on unchanged.
//
// Such an ID is 6 random bytes, a mark of 4 bytes, and 6 bytes of Unix time in milliseconds. Other
// IDs are wholly random. One in four billion has the mark by chance, which only raises its tokens.
//
// A start on a copy of a directory may take the LSNs back too. Such an ID has a second mark in
// place of the last 2 random bytes, because package kvarchive must not take it for a restore.
package groupid
