// Package digest computes the SHA-256 of files, and caches the results so that a machine hashes the same bytes only
// once. Where possible, bytes are hashed while they are being read or written anyway.
//
// # Terms
//
//   - A sum is the SHA-256, size and CRC-32C of some bytes. The CRC detects damage about ten times as
//     fast as the SHA-256 does.
//   - A stamp is a file's path, device, inode, size, modification time and change time (ctime).
//   - An index is a file that caches sums. All processes on a machine share it.
//
// The index supports two lookups. [Of] finds the sum for a stamp, which avoids reading a user's file again.
// [Index.Check] finds the CRC for a SHA-256, so that a cached file can be verified on every use without computing its
// SHA-256.
//
// # When a stamp is trusted
//
// As in git's index, an unchanged stamp implies unchanged content only if every write would have changed the stamp. No
// program can set the change time, so restoring the modification time does not hide a write. A sum is added to the
// index only if all of these conditions hold:
//
//   - The file system is known to maintain change times with sub-second resolution. That excludes
//     network file systems, FUSE, overlayfs, FAT, tmpfs and Windows.
//   - The file was more than a clock tick old when hashing began, so any later write gets a different time.
//   - No process had the file open for writing at that point, because writes through a memory map need
//     not update the times. If the system cannot report that, the file must be five minutes old. Its
//     pages are clean by then, so the next write does update the times.
//   - The stamp was still the same when hashing ended.
//
// Any other file is hashed once per path within an operation, such as one command (see [With]). It is read again before
// a result is cached under its digest (see [File.Unchanged]).
package digest
