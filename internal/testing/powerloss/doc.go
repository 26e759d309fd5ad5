// Package powerloss is a disk for tests, whose machine can lose its power.
//
// A [Disk] passes all changes on to the operating system. It only notes flushes, because real ones
// take time and change nothing that it sees. Until the next flush, the machine can keep or lose
// each change, in any order:
//
//   - A name in a directory stands for what it stood for when the directory was flushed, or for
//     something for which it has stood since.
//   - A file has the content that was flushed, what was written since, or a part of that.
//
// [Disk.States] makes directories as they may be found afterwards.
//
// The model is that of Pillai et al., "All File Systems Are Not Created Equal" (OSDI 2014), for a
// file system that promises no more than POSIX does. Here, a torn write leaves its first half, and
// a rename replaces its target in one step.
//
// Directories to which somebody else writes, such as a database, are foreign. The disk does not see
// these writes, and looks at the files instead. If the owner flushes a file itself, the file has
// its present content. That holds for a file that was created through the disk, with os.O_EXCL, only
// once it and its name were flushed. Any other file has the content that it had when [Disk.Sync] was
// called for it, or the present one. If somebody else makes a file in a directory that is not
// foreign, it has its present content once its name is flushed.
package powerloss
