package exampledata

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/examples"
)

const table = "a,b\n1,2\n"

func tableDataset() Dataset {
	return Dataset{"a table", "CC0", int64(len(table)), []File{plain("https://host/data/table.csv", fmt.Sprintf("%x", sha256.Sum256([]byte(table))))}}
}

// mirrored returns a fetcher whose mirror answers requests for the table with serve, and its log.
func mirrored(t *testing.T, serve http.HandlerFunc) (Fetcher, *strings.Builder, *httptest.Server) {
	mux, log := http.NewServeMux(), new(strings.Builder)
	mux.Handle("/mirror/host/data/table.csv", serve)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return Fetcher{Cache: t.TempDir(), Mirror: server.URL + "/mirror", Log: log}, log, server
}

func sends(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, text) }
}

// has checks that a folder has nothing but the table with this content, or is empty if that is "".
func has(t *testing.T, folder, want string) {
	t.Helper()
	entries, _ := os.ReadDir(folder)
	got, _ := os.ReadFile(filepath.Join(folder, "table.csv"))
	if string(got) != want || len(entries) != min(1, len(want)) {
		t.Errorf("the folder has %v, and the table %q; want %q", entries, got, want)
	}
}

func TestDownloadsOnce(t *testing.T) {
	f, log, server := mirrored(t, sends(table))
	for range 2 {
		folder := t.TempDir()
		if err := f.Fetch(t.Context(), tableDataset(), folder); err != nil {
			t.Fatal(err)
		}
		has(t, folder, table)
		server.Close()
	}
	if !strings.Contains(log.String(), "license: CC0\ndownloading table.csv: 8 bytes of 8 bytes") {
		t.Errorf("the log lacks the license or the progress:\n%s", log)
	}
}

func TestWrongDownloadIsRefusedAndNotReused(t *testing.T) {
	texts := make(chan string, 2)
	texts <- strings.ToUpper(table)
	texts <- table
	f, _, _ := mirrored(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Last-Modified", "Mon, 01 Jan 2024 00:00:00 GMT")
		w.Header().Set("Content-Length", fmt.Sprint(len(table)))
		if r.Method == http.MethodGet {
			fmt.Fprint(w, <-texts)
		}
	})
	folder := t.TempDir()
	if err := f.Fetch(t.Context(), tableDataset(), folder); err == nil || errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "SHA-256") {
		t.Errorf("error %v", err)
	}
	has(t, folder, "")
	if err := f.Fetch(t.Context(), tableDataset(), folder); err != nil {
		t.Error(err)
	}
	has(t, folder, table)
}

func TestKeepsFilesOfTheUser(t *testing.T) {
	folder := t.TempDir()
	f, log, server := mirrored(t, func(w http.ResponseWriter, _ *http.Request) { // the file appears during the download
		if err := os.WriteFile(filepath.Join(folder, "table.csv"), []byte("mine"), 0o600); err != nil {
			t.Error(err)
		}
		fmt.Fprint(w, table)
	})
	for i := range 2 {
		if err := f.Fetch(t.Context(), tableDataset(), folder); err != nil || strings.Count(log.String(), "left unchanged") != i+1 {
			t.Errorf("%v\n%s", err, log)
		}
		has(t, folder, "mine")
		server.Close()
	}
}

func TestInterruptionLeavesNoFile(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	f, _, _ := mirrored(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprint(w, table[:4])
			w.(http.Flusher).Flush()
			interrupt()
			<-r.Context().Done()
		}
	})
	folder := t.TempDir()
	if err := f.Fetch(ctx, tableDataset(), folder); !errors.Is(err, context.Canceled) || errors.Is(err, ErrUnavailable) {
		t.Errorf("error %v", err)
	}
	has(t, folder, "")
}

func TestFailedDownloads(t *testing.T) {
	for want, serve := range map[string]http.HandlerFunc{
		"no file at this URL": http.NotFound,
		"sends much more": func(w http.ResponseWriter, r *http.Request) {
			for r.Method == http.MethodGet && r.Context().Err() == nil {
				fmt.Fprint(w, table)
			}
		},
	} {
		f, _, _ := mirrored(t, serve)
		folder := t.TempDir()
		if err := f.Fetch(t.Context(), tableDataset(), folder); !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
		has(t, folder, "")
	}
}

func TestEveryExampleHasPinnedDataAndIsListed(t *testing.T) {
	all, err := examples.List()
	if err != nil {
		t.Fatal(err)
	}
	index, _ := os.ReadFile("../../../examples/README.md")
	pinned := regexp.MustCompile(`^https://.*/[0-9a-f]{40}[/.]`)
	for _, e := range all {
		if !strings.Contains(string(index), "]("+e.Name+")") {
			t.Errorf("examples/README.md lacks %s", e.Name)
		}
		if needs := !e.Data && e.Name != "reviews"; needs != (len(Of(e.Name)) > 0) {
			t.Errorf("%s: needs public data: %v, has %d datasets", e.Name, needs, len(Of(e.Name)))
		}
		job, _ := os.ReadFile("../../../examples/" + e.Name + "/job.yaml")
		for _, d := range Of(e.Name) {
			used := false
			for _, file := range d.Files {
				used = used || strings.Contains(string(job), " "+file.Name)
				if len(file.SHA256) != 64 || !pinned.MatchString(file.URLs[0]) {
					t.Errorf("%s: %s is not pinned", e.Name, file.Name)
				}
			}
			if !used || d.License == "" {
				t.Errorf("%s: the job does not read %s, or that has no license", e.Name, d.Title)
			}
		}
	}
}
