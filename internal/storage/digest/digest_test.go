package digest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func hexOf(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }

// subject is a file, and the index of a machine.
type subject struct {
	*testing.T
	path, index string
}

func newSubject(t *testing.T, dir, content string) subject {
	s := subject{t, filepath.Join(dir, "file"), t.TempDir()}
	check(t, os.WriteFile(s.path, []byte(content), 0o600))
	return s
}

// trustedSubject returns a subject whose stamp can be trusted.
func trustedSubject(t *testing.T, content string) subject {
	s := newSubject(t, t.TempDir(), content)
	time.Sleep(2 * tick) // the clock of a file system cannot be faked
	if !isTrusted(s.open(), time.Now()) {
		t.Skip("this system cannot tell whether a new file has changed")
	}
	return s
}

func (s subject) open() *os.File {
	f, err := os.Open(s.path)
	check(s.T, err)
	s.Cleanup(func() { f.Close() })
	return f
}

// edit changes the content, but neither the inode, the size nor the modification time.
func (s subject) edit(content string) {
	info, err := os.Stat(s.path)
	check(s.T, err)
	f, err := os.OpenFile(s.path, os.O_WRONLY, 0)
	check(s.T, err)
	_, err = f.WriteString(content)
	check(s.T, errors.Join(err, f.Close(), os.Chtimes(s.path, info.ModTime(), info.ModTime())))
}

func (s subject) command() context.Context { return With(s.Context(), s.index) }

// expect checks the digest that an operation gets, and whether it reads the file for it.
func (s subject) expect(ctx context.Context, content string, reads bool) File {
	s.Helper()
	info, err := os.Stat(s.path)
	check(s.T, err)
	check(s.T, Each(ctx, 1, 1, func(ctx context.Context, _ int) error {
		if d, known := Known(ctx, s.path, info); known == reads || known && d.SHA256 != hexOf(content) {
			return fmt.Errorf("without opening the file, got %+v, known: %t; want the digest of %q, known: %t", d, known, content, !reads)
		}
		return nil
	}))

	read := 0
	d, err := OfPath(ctx, os.Open, s.path, func(n int) { read += n })
	if err != nil || d.SHA256 != hexOf(content) || read > 0 != reads {
		s.Fatalf("got %+v after reading %d bytes, error %v; want the digest of %q, reading: %t", d, read, err, content, reads)
	}
	return d
}

func TestAnEditThatKeepsSizeAndTimeIsNoticed(t *testing.T) {
	s := trustedSubject(t, "before")
	s.expect(s.command(), "before", true)
	known := s.expect(s.command(), "before", false)
	if !known.Unchanged(t.Context(), s.open()) {
		t.Error("a file that nobody has touched counts as changed")
	}

	s.edit("after!")
	if known.Unchanged(t.Context(), s.open()) {
		t.Error("the edited file counts as unchanged")
	}
	s.expect(s.command(), "after!", true)
}

// Many of these edits fall into one tick of the file system's clock.
func TestAnEditInTheInstantOfTheHashingIsNoticed(t *testing.T) {
	s := newSubject(t, t.TempDir(), "000")
	for i := range 200 {
		content := fmt.Sprintf("%03d", i)
		s.edit(content)
		s.expect(s.command(), content, true)
	}

	// Some kernels give every edit a time of its own, so the rule itself is tested too.
	began := time.Now()
	s.edit("new")
	if d := s.expect(s.command(), "new", true); d.trusted && time.Since(began) < tick/2 {
		t.Error("the stamp of a file that was just written is trusted")
	}
}

func TestAnEditDuringTheHashingIsNoticed(t *testing.T) {
	s := trustedSubject(t, "before")
	ctx := s.command()
	edit := sync.OnceFunc(func() { s.edit("after!") })
	d, err := OfPath(ctx, os.Open, s.path, func(int) { edit() })
	if err != nil || d.Unchanged(ctx, s.open()) {
		t.Errorf("the file counts as unchanged; error %v", err)
	}
	s.expect(ctx, "after!", true)
}

func TestRereadBelievesNothingAndCorrectsTheIndex(t *testing.T) {
	s := trustedSubject(t, "true")
	d := s.expect(s.command(), "true", true)
	Index(s.index).put(d.stamp.files, d.stamp.version, Sum{SHA256: hexOf("lies"), Size: 4})
	s.expect(s.command(), "lies", false)

	s.expect(With(Reread(t.Context()), s.index), "true", true)
	s.expect(s.command(), "true", false)
}

func TestWithoutAnIndexAnOperationHashesOnce(t *testing.T) {
	s := newSubject(t, t.TempDir(), "content")
	for _, s.index = range []string{"", filepath.Join(s.path, "no folder")} {
		ctx := s.command()
		s.expect(ctx, "content", true)
		s.expect(With(ctx, s.index), "content", false)
	}
}

// On some FUSE file systems, different files have the same inode number, size and times.
func TestFilesWithEqualMetadataDoNotShareADigest(t *testing.T) {
	first := newSubject(t, t.TempDir(), "one")
	second := newSubject(t, t.TempDir(), "two")
	ctx := With(t.Context(), "")
	first.expect(ctx, "one", true)

	metadata, err := os.Stat(first.path)
	check(t, err)
	if d, known := Known(ctx, second.path, metadata); known {
		t.Errorf("the second file has not been read, but has the digest %s", d.SHA256)
	}
	first.expect(ctx, "one", false)
}

func TestATrustedFileIsKnownUnderAnotherPath(t *testing.T) {
	s := trustedSubject(t, "content")
	ctx := s.command()
	s.expect(ctx, "content", true)

	link := filepath.Join(t.TempDir(), "link")
	check(t, os.Symlink(s.path, link))
	s.path = link
	s.expect(ctx, "content", false)
}

// Release 0.10 trusted overlayfs, so the records that it has left may be wrong.
func TestRecordsOfEarlierRulesAreIgnored(t *testing.T) {
	s := trustedSubject(t, "true")
	info, err := os.Stat(s.path)
	check(t, err)

	id, changed := identify(info)
	version := fmt.Sprintln(info.Size(), info.ModTime().UnixNano(), changed.UnixNano())
	Index(s.index).put(id+"\x00", version, Sum{SHA256: hexOf("lies"), Size: 4})
	s.expect(s.command(), "true", true)
}

func TestReadersShareWhatTheyHash(t *testing.T) {
	s := trustedSubject(t, "weights")
	read := func(content string) (expected, got string) {
		h := Index(s.index).Reading(os.Open, s.path, s.path)
		_, _ = h.Write([]byte(content))
		return h.Expected(), h.Sum().SHA256
	}

	const both = "weightsweights"
	for i, c := range []struct{ read, expected, got string }{
		{"weights", "", hexOf("weights")}, // a part is not remembered
		{both, "", hexOf(both)},
		{both, hexOf(both), hexOf(both)},
		{"weightsweighty", hexOf(both), ""},
		{both, "", hexOf(both)}, // a mismatch drops the record
	} {
		if expected, got := read(c.read); expected != c.expected || got != c.got {
			t.Errorf("reader %d expected %q and got %q; want %q and %q", i, expected, got, c.expected, c.got)
		}
	}
}

func sumOf(i int) Sum { return Sum{hexOf(fmt.Sprint(i)), int64(minNoted + i), uint32(i)} }

// Writers share nothing but the file, as processes do. Two may take the same record, which costs one of them a miss.
func TestConcurrentWritersCauseNoWrongAnswer(t *testing.T) {
	const writers, each = 4, 1000
	x := Index(t.TempDir())
	var writing sync.WaitGroup
	for w := range writers {
		writing.Go(func() {
			for i := range each {
				x.Note(sumOf(w*each + i))
			}
		})
	}
	writing.Wait()

	found := 0
	for i := range writers * each {
		if got, ok := x.get(sumOf(i).SHA256, ""); ok && got != sumOf(i) {
			t.Fatalf("got %v, want %v", got, sumOf(i))
		} else if ok {
			found++
		}
	}
	info, err := os.Stat(x.path())
	if err != nil || found < writers*each*9/10 || info.Size() > 4*writers*each*recordBytes {
		t.Errorf("%d records are found in %+v; error %v", found, info, err)
	}
}

func TestAFullIndexReplacesRecords(t *testing.T) {
	x, sum := Index(t.TempDir()), sumOf(1)
	f, err := os.Create(x.path())
	check(t, err)
	defer f.Close()

	var last int64
	for range levels * bucketRecords { // fills the buckets of this subject
		last, _ = find(f, sum.SHA256)
		_, err = f.WriteAt([]byte("occupied"), last)
		check(t, err)
	}

	x.Note(sum)
	info, err := f.Stat()
	if got, _ := x.get(sum.SHA256, ""); err != nil || got != sum || info.Size() > last+recordBytes || last > 171<<20 {
		t.Errorf("got %v from %d bytes; error %v", got, info.Size(), err)
	}
}

func TestADamagedRecordIsAMiss(t *testing.T) {
	x, sum := Index(t.TempDir()), sumOf(1)
	x.Note(sum)
	intact, err := os.ReadFile(x.path())
	check(t, err)
	for at := len(intact) - recordBytes; at < len(intact); at++ {
		damaged := bytes.Clone(intact)
		damaged[at] ^= 1
		check(t, os.WriteFile(x.path(), damaged, 0o600))
		if got, ok := x.get(sum.SHA256, ""); ok {
			t.Errorf("with damage at byte %d, got %v", at, got)
		}
	}
}
