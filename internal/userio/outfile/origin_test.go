package outfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

func TestModelsOfOtherDataAreMovedAside(t *testing.T) {
	for _, c := range []struct {
		trained  string // the data files, in order
		recorded bool
		want     string // the model files, each with its data
	}{
		{"m.2025.csv m.2026.csv", true, "m.2025:m.2025.csv m:m.2026.csv"},
		{"m.2025.csv m.2026.csv ./m.2026.csv", true, "m.2025:m.2025.csv m:./m.2026.csv"},
		{"продажи.csv клиенты.csv", true, "m:клиенты.csv продажи:продажи.csv"},
		{"a/m.csv b/m.csv c/m.csv", true, "m.1:a/m.csv m.2:b/m.csv m:c/m.csv"},
		{"m.2025.csv m.2026.csv", false, "m.1:m.2025.csv m:m.2026.csv"},
		{"a/m.csv b/m.csv", false, "m.1:a/m.csv m:b/m.csv"},
	} {
		t.Chdir(t.TempDir())
		home := t.TempDir()
		t.Setenv("LOCKSTEP_HOME", home)
		tables := fstest.MapFS{}
		for data := range strings.FieldsSeq(c.trained) {
			tables[strings.TrimPrefix(data, "./")] = &fstest.MapFile{}
		}
		if err := os.CopyFS(".", tables); err != nil {
			t.Fatal(err)
		}

		var log strings.Builder
		for data := range strings.FieldsSeq(c.trained) {
			if err := (&Origin{Data: data}).Replace(t.Context(), "m"+ModelSuffix, &log, atomicfile.Bytes([]byte(data))); err != nil {
				t.Fatal(err)
			}
			if !c.recorded {
				if err := os.RemoveAll(home); err != nil {
					t.Fatal(err)
				}
			}
		}

		models, _ := filepath.Glob("*" + ModelSuffix)
		for i, name := range models {
			data, _ := os.ReadFile(name)
			models[i] = strings.TrimSuffix(name, ModelSuffix) + ":" + string(data)
		}
		if got := strings.Join(models, " "); got != c.want || strings.Count(log.String(), "\n") != len(models)-1 {
			t.Errorf("%s: got %s, want %s; the log has %q", c.trained, got, c.want, &log)
		}
	}
}

func TestOnlyFilesOfTheSameOriginAreReplaced(t *testing.T) {
	mine := &Origin{Source: "net.onnx"}
	for name, c := range map[string]struct {
		first, second *Origin // A nil origin is a name that the user has typed.
		edit          bool    // The user edits the first file.
		text          string  // the second file's content; "" makes the write fail
		want          string  // the files, each with its content
	}{
		"the same source":   {mine, mine, false, "new", "net.yaml:new"},
		"another source":    {mine, &Origin{Source: "b/net.onnx"}, false, "new", "net.1.yaml:old net.yaml:new"},
		"no source":         {&Origin{Data: "net.csv"}, &Origin{}, false, "new", "net.1.yaml:old net.yaml:new"},
		"a file of its own": {nil, mine, false, "new", "net.1.yaml:old net.yaml:new"},
		"an edited file":    {mine, mine, true, "new", "net.1.yaml:edited net.yaml:new"},
		"the same content":  {nil, mine, false, "old", "net.yaml:old"},
		"a recognized file": {nil, &Origin{Recognizes: exists}, false, "new", "net.yaml:new"},
		"a typed name":      {mine, nil, true, "new", "net.yaml:new"},
		"a failed write":    {nil, mine, false, "", "net.yaml:old"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			t.Setenv("LOCKSTEP_HOME", t.TempDir())
			var log strings.Builder
			err := c.first.Replace(t.Context(), "net.yaml", &log, atomicfile.Bytes([]byte("old")))
			if err == nil && c.edit {
				err = os.WriteFile("net.yaml", []byte("edited"), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}

			write := atomicfile.Bytes([]byte(c.text))
			if c.text == "" {
				write = func(io.Writer) error { return errors.New("the disk is full") }
			}
			if err := c.second.Replace(t.Context(), "net.yaml", &log, write); (err != nil) != (c.text == "") {
				t.Errorf("the second write returned %v", err)
			}

			files, _ := filepath.Glob("*") // The pattern is well formed.
			for i, file := range files {
				text, _ := os.ReadFile(file)
				files[i] += ":" + string(text)
			}
			if got := strings.Join(files, " "); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
			if moved := strings.Contains(log.String(), "moved to net.1.yaml"); moved != (len(files) == 2) {
				t.Errorf("the log has %q", &log)
			}
		})
	}
}

func TestRecordsOfDeletedFilesArePruned(t *testing.T) {
	t.Setenv("LOCKSTEP_HOME", t.TempDir())
	train := func() string {
		path := filepath.Join(t.TempDir(), "m"+ModelSuffix)
		if err := (&Origin{Data: "m.csv"}).Replace(t.Context(), path, io.Discard, atomicfile.Bytes(nil)); err != nil {
			t.Fatal(err)
		}
		return path
	}

	kept, deleted := train(), train()
	if err := os.Remove(deleted); err != nil {
		t.Fatal(err)
	}
	newest := train()

	for path, want := range map[string]bool{kept: true, deleted: false, newest: true} {
		if got := exists(recordPath(path)); got != want {
			t.Errorf("%s has a record: %t, want %t", path, got, want)
		}
	}
}
