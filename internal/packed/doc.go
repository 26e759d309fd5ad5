// Package packed compresses and encrypts the files of backups and archives.
//
// A packed file is a checkpoint file in one zstd frame, which may be encrypted as a whole. So the
// usual tools unpack it too: `age -d | zstd -d`. Its [Measure] is stored elsewhere, in a manifest.
// With it, anybody can check the stored bytes without a key, and a reader can refuse a file that
// unpacks to more than it should.
package packed
