package shm

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// memoryName is the name of the memfd files that back the regions, as shown in /proc.
const memoryName = "lockstep-ring"

// seals are the memfd seals that prevent a region from being resized while it is mapped.
const seals = unix.F_SEAL_SHRINK | unix.F_SEAL_GROW | unix.F_SEAL_SEAL

// Offer creates a shared memory region. It also returns an offer, a string that another process passes to Accept to map
// the same region.
//
// Only a process of the same user on the same machine can accept the offer. The offer includes a random secret, so that
// a process elsewhere cannot map an unrelated region by mistake. Calling withdraw invalidates the offer, but existing
// mappings stay valid.
func Offer() (m *Region, offer string, withdraw func(), err error) {
	fd, err := unix.MemfdCreate(memoryName, unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return nil, "", nil, err
	}
	closeFD := func() { _ = unix.Close(fd) }
	defer func() {
		if err != nil {
			closeFD()
		}
	}()
	// Reserve the memory now. Otherwise a later write would crash with SIGBUS if the machine had run out of memory.
	if err := unix.Fallocate(fd, 0, 0, regionSize); err != nil {
		return nil, "", nil, err
	}
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, seals); err != nil {
		return nil, "", nil, err
	}
	region, err := mapMemory(fd)
	if err != nil {
		return nil, "", nil, err
	}
	secret := region[:secretSize]
	rand.Read(secret) // crypto/rand.Read never returns an error.
	return newRegion(region), fmt.Sprintf("%d/%d/%s", os.Getpid(), fd, hex.EncodeToString(secret)), closeFD, nil
}

// Accept maps the region that another process created with Offer. An error means that this process cannot access the
// region, which is normal if the two processes run on different machines.
func Accept(offer string) (*Region, error) {
	var pid, fd int
	var secret string
	if _, err := fmt.Sscanf(strings.ReplaceAll(offer, "/", " "), "%d %d %s", &pid, &fd, &secret); err != nil {
		return nil, fmt.Errorf("cannot share memory with another worker on this machine, because its offer %q is malformed: %w", offer, err)
	}
	// The offer may come from another machine, in which case its process ID and file descriptor refer to an unrelated
	// file here. Check the file's name, seals, size and secret before using it.
	path := fmt.Sprintf("/proc/%d/fd/%d", pid, fd)
	if name, err := os.Readlink(path); err != nil || !strings.HasPrefix(name, "/memfd:"+memoryName) {
		return nil, fmt.Errorf("cannot share memory with another worker on this machine: %s should be that worker's shared memory, "+
			"but it points to %q: %w", path, name, errors.Join(err, os.ErrNotExist))
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("cannot open the shared memory of another worker on this machine: %w", err)
	}
	defer f.Close()
	held, err := unix.FcntlInt(f.Fd(), unix.F_GET_SEALS, 0)
	if info, e := f.Stat(); err != nil || e != nil || held&seals != seals || info.Size() != regionSize {
		return nil, fmt.Errorf("cannot use %s, the shared memory of another worker on this machine, because it has the wrong size or is not sealed against resizing: %w", path, errors.Join(err, e, os.ErrInvalid))
	}
	region, err := mapMemory(int(f.Fd()))
	if err != nil {
		return nil, err
	}
	if subtle.ConstantTimeCompare([]byte(hex.EncodeToString(region[:secretSize])), []byte(secret)) != 1 {
		unmap(region)
		return nil, fmt.Errorf("cannot share memory with another worker on this machine: %s belongs to a different process than that worker", path)
	}
	return newRegion(region), nil
}

func mapMemory(fd int) ([]byte, error) {
	region, err := unix.Mmap(fd, 0, regionSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("cannot map shared memory: %w", err)
	}
	return region, nil
}

// unmap unmaps a region. It ignores the error, because munmap fails only if the region is invalid.
func unmap(region []byte) { _ = unix.Munmap(region) }

// Yield lets another runnable thread use the CPU. Call it between the polls of a busy wait.
func Yield() { _, _, _ = unix.Syscall(unix.SYS_SCHED_YIELD, 0, 0, 0) }
