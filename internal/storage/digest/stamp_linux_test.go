package digest

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// mapped returns the file as memory. Not every write to it changes the stamp.
// The descriptor is closed, so only the mapping shows that the file may still be written.
func (s subject) mapped(size int) []byte {
	f, err := os.OpenFile(s.path, os.O_RDWR, 0)
	check(s.T, err)
	defer f.Close()

	memory, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	check(s.T, err)
	s.Cleanup(func() { unix.Munmap(memory) })
	return memory
}

// mountOverlay returns the root of an empty overlayfs, which only the calling goroutine sees.
func mountOverlay(t *testing.T) string {
	dir := t.TempDir()
	for _, name := range []string{"lower", "upper", "work", "merged"} {
		check(t, os.Mkdir(filepath.Join(dir, name), 0o700))
	}

	runtime.LockOSThread() // the thread ends with the test, and its mount namespace with it
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		t.Skip("cannot make a mount namespace: ", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Skip("cannot keep mounts private: ", err)
	}

	merged := filepath.Join(dir, "merged")
	options := fmt.Sprintf("lowerdir=%[1]s/lower,upperdir=%[1]s/upper,workdir=%[1]s/work", dir)
	if err := unix.Mount("overlay", merged, "overlay", 0, options); err != nil {
		t.Skip("cannot mount an overlayfs: ", err)
	}
	t.Cleanup(func() { check(t, unix.Unmount(merged, unix.MNT_DETACH)) })
	return merged
}

func TestAnEditThroughAMemoryMapIsNoticedOnOverlayfs(t *testing.T) {
	s := newSubject(t, mountOverlay(t), "first")
	memory := s.mapped(5)
	copy(memory, "again")
	time.Sleep(2 * tick)

	d, err := Of(s.command(), s.open())
	check(t, err)
	if !d.Unchanged(t.Context(), s.open()) {
		t.Error("the file counts as changed before the edit")
	}

	// The page is dirty already, so this write changes no time.
	copy(memory, "later")
	if d.Unchanged(t.Context(), s.open()) {
		t.Error("the edited file counts as unchanged")
	}

	d, err = Of(s.command(), s.open())
	if err != nil || d.SHA256 != hexOf("later") {
		t.Errorf("the next command gets %+v, %v; want the digest of the new content", d, err)
	}
}

func TestAnEditThroughAMemoryMapIsNoticed(t *testing.T) {
	s := trustedSubject(t, "first")
	memory := s.mapped(5)
	copy(memory, "again")
	time.Sleep(2 * tick)
	ctx := s.command()
	d := s.expect(ctx, "again", true)
	if !d.Unchanged(ctx, s.open()) {
		t.Error("the file counts as changed before the edit")
	}

	if isTrusted(s.open(), time.Now().Add(time.Hour)) {
		t.Error("an old file that is mapped is trusted")
	}

	copy(memory, "later")
	if d.Unchanged(ctx, s.open()) {
		t.Error("the edited file counts as unchanged")
	}
	s.expect(s.command(), "later", true)
}

func TestAFileSystemThatCannotTellIsReadAgain(t *testing.T) {
	var system unix.Statfs_t
	dir, err := os.MkdirTemp("/dev/shm", "")
	defer os.RemoveAll(dir)
	if err != nil || unix.Statfs(dir, &system) != nil || system.Type != unix.TMPFS_MAGIC {
		t.Skip("/dev/shm is not a tmpfs")
	}

	s := newSubject(t, dir, "first")
	time.Sleep(2 * tick)
	s.expect(s.command(), "first", true)
	s.expect(s.command(), "first", true)
	if isTrusted(s.open(), time.Now().Add(time.Hour)) {
		t.Error("an old file is trusted")
	}
}

// Linux does not tell other users whether a file is mapped.
func TestAFileOfAnotherUserIsTrustedAfterWriteback(t *testing.T) {
	f := trustedSubject(t, "shared").open()
	if os.Geteuid() != 0 {
		t.Skip("only root can act as another user")
	}
	runtime.LockOSThread()                                          // the thread ends with the test
	_, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, 0, 12345, 0) // for this thread alone
	defer unix.RawSyscall(unix.SYS_SETRESUID, 0, 0, 0)
	if errno != 0 {
		t.Skip(errno)
	}

	for age, want := range map[time.Duration]bool{time.Minute: false, time.Hour: true} {
		if got := isTrusted(f, time.Now().Add(age)); got != want {
			t.Errorf("after %v, isTrusted is %t; want %t", age, got, want)
		}
	}
}
