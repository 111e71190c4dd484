package digest

import (
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// mapped returns the file as memory, as numpy.memmap does. Not every write to it changes the stamp.
func (s subject) mapped(size int) []byte {
	f, err := os.OpenFile(s.path, os.O_RDWR, 0)
	check(s.T, err)
	memory, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	check(s.T, err)
	s.Cleanup(func() {
		unix.Munmap(memory)
		f.Close()
	})
	return memory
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

	if got := trustOfFile(s.open(), time.Now().Add(time.Hour)); got != never {
		t.Errorf("an old file that is mapped has trust %d", got)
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
	if got := trustOfFile(s.open(), time.Now().Add(time.Hour)); got != inOperation {
		t.Errorf("an old file has trust %d", got)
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

	for age, want := range map[time.Duration]trust{time.Minute: inOperation, time.Hour: always} {
		if got := trustOfFile(f, time.Now().Add(age)); got != want {
			t.Errorf("after %v, the trust is %d; want %d", age, got, want)
		}
	}
}
