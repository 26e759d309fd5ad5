// Package crypt has the keys with which an engine encrypts its files.
//
// The user's key encrypts nothing itself. Each use has a key of its own, which HKDF-SHA-256 derives
// from it ([Key.For]). Data is sealed with AES-256-GCM and a random nonce. No nonce depends on a
// counter or a position, so a file may be cut, rewritten, copied or restored at any time.
//
// # The format of an encrypted directory
//
// Below, K/use is the 32-byte key that HKDF-SHA-256 derives from K, with use as its info and no
// salt. R is EncryptionKey/"hessonite 1", DB is the database's random ID in 16 hexadecimal digits,
// and NAME is a file's name. The key ID is the first 8 bytes of R/"id", in hexadecimal. Sealed
// means AES-256-GCM, stored as a random nonce of 12 bytes, the ciphertext, and a tag of 16.
//
//   - KEYREGISTRY has the key R/"badger". Badger encrypts it, and keeps the database's one random
//     data key there.
//   - Badger encrypts the files *.sst, *.vlog and *.mem with that data key, AES-256-CTR and random
//     IVs.
//   - A file *.journal has format 2 and the key R/"journal DB"/NAME. The entries of each frame are
//     sealed. The additional data is the frame's length, LSN, commit point and offset, and the
//     checksum of the previous frame or of the file's header.
//   - A file staging-N holds the data of a sync, and has the key R/NAME. Each part is sealed, with
//     its offset as additional data. The list of parts at the end has their sizes before sealing,
//     and checksums of 0.
//   - COUNTS is sealed with R/"counts DB".
//   - All other files hold no keys or values of the user, and are not encrypted.
//
// The file META has the key ID in Key, under a checksum, so Open can tell a wrong key from damage.
// Its Format is 3 after a clean close and otherwise 4, or 1 and 2 without encryption. All four are
// higher by 4 once entries have checksums.
//
// To change the key, Open copies the database to a new folder store-N, and checks the copy. It
// switches by replacing META, whose field Base then names the copy and overrides the file CURRENT.
// Then it updates CURRENT, clears Base, and removes the old database. After a crash, the next Open
// removes the copy or completes the switch.
package crypt
