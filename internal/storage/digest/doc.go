// Package digest computes the SHA-256 of files, and remembers it so that a machine hashes the same bytes once.
//
// # Terms
//
//	sum    the SHA-256, size and CRC-32C of some bytes. The CRC finds damage at ten times the speed
//	stamp  the path, device, inode, size, modification time and change time of a file
//	index  a file of sums, which the processes of a machine share
//
// An index answers two questions. What is the sum of the file with this stamp ([Of])? That spares reading
// a user's file. And what is the CRC of the bytes with this SHA-256 ([Index.Check])? That spares hashing a cached file, which
// is still compared whenever it is used.
//
// # When a stamp is trusted
//
// As in git's index, an equal stamp means equal content only if every write would have changed the stamp. No program can
// set the change time, so restoring the modification time hides nothing. A sum enters the index only if
//
//   - the file system is known to keep change times, in fractions of a second. Network file systems, FUSE, overlayfs,
//     FAT, tmpfs and Windows are not;
//   - the file was older than a tick of the clock when hashing began, so a later write gets another time;
//   - nobody had it open for writing then, because a memory map changes a file without a new time. Where the
//     system does not tell, the file was five minutes old: its pages are clean by then, and the next write sets the time;
//   - the stamp was the same when hashing ended.
//
// Other files are hashed once for each path in each operation ([With]). They are read again before a result is stored
// under their digest ([File.Unchanged]).
package digest
