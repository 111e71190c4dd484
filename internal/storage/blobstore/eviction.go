package blobstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"
)

// storedFile describes a complete or partly received file on the store's disk.
type storedFile struct {
	sub, name string
	size      int64
	pending   int64 // pending is the number of bytes reserved for the rest of a partly received file.
	used      time.Time
}

// expect prepares the store to receive files, and returns the ones that are missing or damaged. To make space, it
// evicts the least recently used files that are neither pinned nor in use.
func (s *Store) expect(ctx context.Context, files []File) ([]File, error) {
	if err := s.verify(ctx, files...); err != nil {
		return nil, err
	}
	return s.expectMissing(files)
}

// expectMissing is like expect, but does not verify the files that the store already has. It is meant for uploads and
// shards, which are verified when they are used. Verifying them earlier could be wasted work, because a job may find
// its dataset already prepared or may read only some of the shards.
func (s *Store) expectMissing(files []File) ([]File, error) {
	for _, f := range files {
		if err := f.check(); err != nil {
			return nil, err
		}
	}
	missing := s.Missing(files)
	if len(missing) == 0 {
		return nil, nil
	}
	s.repair(missing)
	if s.BeforeGrowth != nil {
		defer s.Hold(files...)()
		s.BeforeGrowth(s.lacking(missing))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// makeRoomLocked drops the existing reservations of these files. If the transfer is then refused, restore the
	// reservations that belong to uploads in progress (see Store.Admit).
	defer s.await(files)
	if err := s.makeRoomLocked(files); err != nil {
		return nil, err
	}
	if err := s.freeInodesLocked(files, missing); err != nil {
		return nil, err
	}
	return missing, s.reserveLocked(missing)
}

// lacking returns how many bytes of the missing files have yet to arrive. It returns 0 if the files exceed the store's
// limit, in which case the store will refuse them.
func (s *Store) lacking(missing []File) (n int64) {
	for _, f := range missing {
		n += f.Size - min(s.arrived(f), f.Size)
		if f.Size > s.limit || n > s.limit {
			return 0
		}
	}
	return n
}

func (s *Store) makeRoomLocked(files []File) error {
	var need int64
	for _, f := range files {
		if f.Size > s.limit {
			return s.full(f.Size, 0)
		}
		delete(s.reserved, f.SHA256) // Drop any earlier reservation, so that the file is not counted twice.
		s.unawait(f.SHA256)
		if !s.HasFile(f) {
			need += f.Size - min(s.arrived(f), f.Size)
		}
		if need > s.limit {
			return s.full(need, 0)
		}
	}
	if s.fitsLocked(need) {
		return nil
	}

	keep := s.keep()
	for _, f := range files {
		keep[f.SHA256] = true
	}
	return s.evictLocked(need, 0, keep)
}

// fitsLocked reports whether the given number of additional bytes fits without evicting anything. It is a cheap check,
// because it does not read any file lists.
func (s *Store) fitsLocked(need int64) bool {
	parts, err := s.partsLocked()
	used, _, pending := s.usage(parts, nil)
	return err == nil && need <= s.unused(used, pending)
}

// maxReserve is the largest [Reserve], in bytes.
const maxReserve = 256 << 20

// Reserve returns the space that a store leaves free for other data, such as the Raft log, on a disk of the given size.
func Reserve(total int64) int64 { return min(total/20, maxReserve) }

// NearlyFull reports whether a store is about to refuse files because of its disk, rather than because of its size
// limit. It takes the free and total bytes of the disk, and the result of [Store.Room].
func NearlyFull(free, total, room int64) bool {
	return free < 3*Reserve(total) && room < Reserve(total)
}

// evictLocked evicts the least recently used files to make space for new data. need is the number of bytes to be
// written, which must fit both the store's limit and the disk. linked is the size of files to be hard-linked, which
// count only against the limit. If eviction cannot free enough space, evictLocked deletes nothing and returns ErrFull.
func (s *Store) evictLocked(need, linked int64, keep map[string]bool) error {
	parts, err := s.partsLocked()
	if err != nil {
		return err
	}
	var short int64
	used, spare, pending := s.usage(parts, keep)
	used += linked
	if used-spare+need > s.limit {
		return s.full(used-spare+need, len(keep)+len(s.pins))
	}
	if free, total := s.Faults.DiskSpace(s.dir); total > 0 {
		reserve := Reserve(total)
		if need+pending+reserve-free > spare && s.Reclaim != nil {
			s.Reclaim()
			free, _ = s.Faults.DiskSpace(s.dir)
		}
		short = need + pending + reserve - free
		if short > spare {
			return fmt.Errorf("%w: the files need %s. The disk has %s left, of which %s must stay free. "+
				"Please free space on the disk of %s",
				ErrFull, Bytes(need), Bytes(free), Bytes(pending+reserve), s.Machine)
		}
	}
	return s.evictOldestLocked(max(short, used+need-s.limit), parts, keep)
}

// FreeDisk evicts files until the disk has space for need bytes of data outside the store, or until no evictable file
// is left.
func (s *Store) FreeDisk(need int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	free, total := s.Faults.DiskSpace(s.dir)
	parts, err := s.partsLocked()
	if err != nil || total <= 0 {
		return err
	}

	_, _, pending := s.usage(parts, nil)
	return s.evictOldestLocked(need+pending+Reserve(total)-free, parts, s.keep())
}

// partsLocked lists the partly received files, with the space reserved for each. It also drops stale reservations,
// whose partial file has disappeared or whose upload has expired.
func (s *Store) partsLocked() ([]storedFile, error) {
	s.expire(time.Now())
	parts, err := s.stored("parts")
	if err != nil {
		return nil, err
	}
	reserved := map[string]int64{}
	for i, k := range parts {
		if size := s.reserved[k.name]; size > k.size {
			reserved[k.name], parts[i].pending = size, size-k.size
		}
	}
	s.reserved = reserved
	return parts, nil
}

// unpinnedLocked lists the complete files that are not pinned. If a file has disappeared from the disk, it removes the
// file from the store's in-memory record of disk usage, and counts the deletion.
func (s *Store) unpinnedLocked() (files []storedFile) {
	for hash := range s.sizes {
		if s.pins[hash] {
			continue
		}
		if info, err := os.Stat(s.path("files", hash)); err == nil {
			files = append(files, storedFile{sub: "files", name: hash, size: info.Size(), used: info.ModTime()})
		} else if errors.Is(err, fs.ErrNotExist) {
			s.set(hash, 0)
			s.deletions++
		}
	}
	return files
}

// Room returns how many more bytes would fit if the store evicted everything that it can. The result is negative if the
// store is overfull.
func (s *Store) Room() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	parts, _ := s.partsLocked() // If the partial files cannot be listed, leave them out.
	used, spare, pending := s.usage(parts, s.keep())
	return spare + s.unused(used, pending)
}

// Unused returns how many more bytes fit into the store without evicting anything.
func (s *Store) Unused() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	parts, _ := s.partsLocked() // If the partial files cannot be listed, leave them out.
	used, _, pending := s.usage(parts, nil)
	return s.unused(used, pending)
}

// Usable returns how much capacity the store would gain if other programs freed the given number of bytes on its disk.
func (s *Store) Usable(freed int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	parts, _ := s.partsLocked() // If the partial files cannot be listed, leave them out.
	used, _, pending := s.usage(parts, nil)
	return min(freed, s.limit-used-s.unused(used, pending))
}

// unused returns how many more bytes fit both the store's limit and the disk. used is the number of bytes stored or
// reserved, and pending is the portion of them that has not been written yet.
func (s *Store) unused(used, pending int64) int64 {
	if free, total := s.Faults.DiskSpace(s.dir); total > 0 {
		return min(s.limit-used, free-pending-Reserve(total))
	}
	return s.limit - used
}

// reserveLocked creates a partial file for each missing file, and reserves space for the file's full size. Store.write
// later appends to these partial files.
func (s *Store) reserveLocked(missing []File) error {
	for i, f := range missing {
		if s.HasFile(f) { // The file has arrived since the caller found it missing.
			continue
		}
		part, err := os.OpenFile(s.path("parts", f.SHA256), os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			return errors.Join(fmt.Errorf("%w: %w", ErrFull, err), s.deleteEmptyPartsLocked(missing[:i]))
		}
		s.reserved[f.SHA256] = f.Size
		if err := part.Close(); err != nil {
			return err
		}
	}
	return nil
}

// deleteEmptyPartsLocked deletes the empty partial files of a transfer that was refused. This frees their inodes for
// other data on the disk, such as the Raft log.
func (s *Store) deleteEmptyPartsLocked(files []File) (err error) {
	for _, f := range files {
		if s.arrived(f) == 0 {
			delete(s.reserved, f.SHA256)
			err = errors.Join(err, s.deleteLocked("parts", f.SHA256))
		}
	}
	return err
}

// release drops the space reservations of files whose transfer has ended. A file that is still missing stays reserved
// if it belongs to an upload in progress (see [Store.Admit]).
func (s *Store) release(files []File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range files {
		delete(s.reserved, f.SHA256)
	}
	s.await(files)
}

// keep returns the hashes of the files that must not be evicted because they are in use or belong to an upload in
// progress. Callers must check for pinned files separately.
func (s *Store) keep() map[string]bool {
	keep := s.needed()
	s.addAdmitted(keep)
	return keep
}

// needed returns the hashes of the files that are in use. These are the files protected by Hold, and the file lists in
// use together with their files. A list is in use if it is open as a [Tree], or if the store's inUse callback returns
// its id.
func (s *Store) needed() map[string]bool {
	ids := make([]string, 0, len(s.open))
	for t := range s.open {
		ids = append(ids, t.id)
	}
	if s.inUse != nil {
		ids = append(ids, s.inUse()...)
	}
	keep := map[string]bool{}
	for hash := range s.held {
		keep[hash] = true
	}
	// Several jobs may use the same list, so read each list only once.
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		if f, err := ListFile(id); err == nil {
			keep[f.SHA256] = true
		}
		// If the list has not arrived yet, its files have not either, so there is nothing to protect.
		if l, err := s.list(id); err == nil {
			for _, f := range l.Files {
				keep[f.SHA256] = true
			}
		}
	}
	return keep
}

// stored lists the files in a subdirectory of the store, either "files" or "parts".
func (s *Store) stored(sub string) (all []storedFile, err error) {
	entries, err := os.ReadDir(s.path(sub, ""))
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // The file was completed or deleted after the directory was read.
		}
		if err != nil {
			return nil, err
		}
		all = append(all, storedFile{sub: sub, name: e.Name(), size: info.Size(), used: info.ModTime()})
	}
	return all, nil
}

// Used returns the number of bytes that the store takes on the disk.
func (s *Store) Used() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	parts, _ := s.stored("parts") // If the partial files cannot be listed, leave them out.
	used, _, pending := s.usage(parts, nil)
	return used - pending
}

func (s *Store) full(need int64, inUse int) error {
	others := ""
	if inUse > 0 {
		others = " (including named datasets, the files of unfinished jobs, and the models and checkpoints that `lockstep delete` removes)"
	}
	return fmt.Errorf("%w: the files need %s%s, but %s stores at most %s. Its operator can raise that limit with --sent-data",
		ErrFull, Bytes(need), others, s.Machine, Bytes(s.limit))
}

func (s *Store) noUploadsError() error {
	return fmt.Errorf("%w: %s accepts no uploads; its operator can allow them with --sent-data", ErrFull, s.Machine)
}

// Bytes formats a byte count in human-readable form, such as "1.5 GiB".
func Bytes(n int64) string {
	units := []string{"bytes", "KiB", "MiB", "GiB", "TiB"}
	x, i := float64(n), 0
	for ; x >= 1024 && i < len(units)-1; i++ {
		x /= 1024
	}
	if i == 0 {
		return fmt.Sprintf("%d %s", n, units[0])
	}
	if x >= 100 {
		return fmt.Sprintf("%.0f %s", x, units[i])
	}
	return fmt.Sprintf("%.1f %s", x, units[i])
}
