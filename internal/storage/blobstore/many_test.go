package blobstore

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestMoreFilesThanAreAnnouncedAtOnce(t *testing.T) {
	tier.From(t, tier.CI)
	files := map[string]string{}
	for i := range MaxAnnounced + 10 {
		files[fmt.Sprint(i%10, "/", i)] = fmt.Sprint(i)
	}
	p, first, second := pack(t, files), newStore(t, 0), newStore(t, 0)
	conn := serve(t, first, true)
	if sent, err := send(t, p, conn); err != nil || sent != sizeOf(p.files) {
		t.Fatalf("sent %d of %d bytes: %v", sent, sizeOf(p.files), err)
	}
	if err := second.Fetch(t.Context(), p.ID, []Source{{Conn: conn}}, 0); err != nil {
		t.Fatal(err)
	}
	check(t, second, p.ID, files)
}

// listOfLabels stores a list of equal files.
func listOfLabels(t *testing.T, s *Store, n int) string {
	t.Helper()
	label := pack(t, map[string]string{"a": "7"}).files[0]
	entries := make([]Entry, n)
	for i := range entries {
		entries[i] = Entry{fmt.Sprintf("%04d/%07d.cls", i/1000, i), label}
	}
	id, err := s.PutList(t.Context(), "/data", entries)
	if err = errors.Join(err, s.Put(t.Context(), label, strings.NewReader("7"))); err != nil {
		t.Fatal(err)
	}
	return id
}

func TestListOfAMillionFiles(t *testing.T) {
	tier.From(t, tier.All)
	s := newStore(t, 0)
	if l, err := s.list(listOfLabels(t, s, 1_000_000)); err != nil || len(l.Files) != 1_000_000 {
		t.Fatalf("the list cannot be read: %v", err)
	}
}

func TestMoreEqualFilesThanHardLinks(t *testing.T) {
	tier.From(t, tier.All)
	s := newStore(t, 0)
	check(t, s, listOfLabels(t, s, 66_000), map[string]string{"0000/0000000.cls": "7", "0065/0065999.cls": "7"})
}

func TestCachedListIsNotShared(t *testing.T) {
	s := newStore(t, 0)
	id := listOfLabels(t, s, 10_000)
	for range 3 {
		l, err := s.list(id)
		if err != nil || l.Files[0].Size != 1 || len(s.lists.lists) != 1 {
			t.Fatalf("the list has changed, or is not cached: %v", err)
		}
		clear(l.Files)
	}
	if err := s.Drop(id); err != nil {
		t.Fatal(err)
	}
	if _, err := s.list(id); err == nil {
		t.Error("the cache has a list that was deleted")
	}
}

func TestPhotosAreHashedOnce(t *testing.T) {
	p, s := pack(t, map[string]string{"a": strings.Repeat("a", 100_000), "b": strings.Repeat("b", 100_000)}), newStore(t, 0)
	_, err := send(t, p, serve(t, s, true))
	if err = errors.Join(err, s.Fetch(t.Context(), p.ID, nil, 0), s.Fetch(t.Context(), p.ID, nil, 0)); err != nil {
		t.Fatal(err)
	}
	if hashed := s.sums.hashed.Load(); hashed < p.Bytes || hashed > p.Bytes+10_000 {
		t.Errorf("hashed %d bytes of an upload of %d", hashed, p.Bytes)
	}
}

func TestClaimedSizesDoNotOverflow(t *testing.T) {
	l := &List{Files: []Entry{{"/a", File{"a", math.MaxInt64}}, {"/b", File{"b", math.MaxInt64}}}}
	if _, need := newStore(t, 0).Unreserved(l); need < 1<<50 {
		t.Errorf("they need %d bytes", need)
	}
}

const listing = `[{"path": "a", "sha256": "` + emptyHash + `", "size": 0, "categories": ["b"]}]`

func TestListings(t *testing.T) {
	if files, err := decodeListing(strings.NewReader(listing)); err != nil || files[0].Path != "a" || files[0].Categories[0] != "b" {
		t.Errorf("got %v, %v", files, err)
	}
	bad := []string{listing + "[]", "[{}]", "{}", strings.Replace(listing, "size", "bytes", 1)}
	for n := range len(listing) {
		bad = append(bad, listing[:n])
	}
	for _, text := range bad {
		if _, err := decodeListing(strings.NewReader(text)); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

func FuzzListing(f *testing.F) {
	f.Add([]byte(listing))
	f.Fuzz(func(t *testing.T, text []byte) {
		files, _ := decodeListing(bytes.NewReader(text))
		for _, f := range files {
			if len(f.Sha256) != 32 || f.Size < 0 {
				t.Errorf("accepted %v", f)
			}
		}
	})
}

func TestFilesThatArriveDuringASyncShareTheNext(t *testing.T) {
	const files = 100
	var s groupSync
	var groups []int
	var writers sync.WaitGroup
	s.syncing.Lock()
	for range files {
		writers.Go(func() {
			err := s.wait(nil, func(group []*os.File) []error {
				groups = append(groups, len(group))
				return slices.Repeat([]error{ErrFull}, len(group))
			})
			if !errors.Is(err, ErrFull) {
				t.Errorf("a failed sync gives %v", err)
			}
		})
	}
	for all := false; !all; runtime.Gosched() {
		s.mu.Lock()
		all = s.next != nil && len(s.next.files) == files
		s.mu.Unlock()
	}

	s.syncing.Unlock()
	writers.Wait()
	if len(groups) != 1 || groups[0] != files {
		t.Errorf("synced groups of %v files", groups)
	}
}

func TestRememberedOrderOfEvictionSparesFilesUsedSince(t *testing.T) {
	s := newStore(t, 4)
	put := func(content string) File {
		f := pack(t, map[string]string{"a": content}).files[0]
		if err := s.Put(t.Context(), f, strings.NewReader(content)); err != nil {
			t.Fatal(err)
		}
		return f
	}
	used, held, unused := put("a"), put("b"), put("c")
	s.oldest = s.unpinnedLocked()
	newer := put("d")
	defer s.Hold(held)()
	if err := os.Chtimes(s.path("files", used.SHA256), time.Time{}, time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}

	put("ef")
	for f, want := range map[File]bool{used: true, held: true, unused: false, newer: false} {
		if s.HasFile(f) != want {
			t.Errorf("%v: want kept to be %v", f, want)
		}
	}
}

func TestAFailedSyncSparesTheOtherFiles(t *testing.T) {
	sound, err := os.Create(filepath.Join(t.TempDir(), "sound"))
	if err != nil {
		t.Fatal(err)
	}
	defer sound.Close()

	for _, count := range []int{1, 2 * maxSyncs} {
		errs := syncAll(append(slices.Repeat([]*os.File{sound}, count), nil))
		if errors.Join(errs[:count]...) != nil || errs[count] == nil {
			t.Errorf("%d sound files and an invalid one: %v", count, errs)
		}
	}
}
