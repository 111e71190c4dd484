package cli

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"encoding/csv"
	"errors"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// writeTexts writes n texts for each class into the folder, saved in the ways of various editors. It also writes the
// same texts, clean and in the order of their paths, to the table FOLDER.csv.
func writeTexts(t *testing.T, folder string, n int, classes ...string) {
	t.Helper()
	rows := [][]string{{"text", "label"}}
	for c, class := range classes {
		for i := range n {
			text := fmt.Sprintf("w%d is the \"café\", w%d\nof the old w%d and w%d", 4+c, 4+c, 10+i, n)
			rows = append(rows, []string{text, class})

			name := fmt.Sprintf("%s/%s/%d", folder, class, i)
			switch i % 4 {
			case 0:
				writeBelow(t, name+".txt", text+"\n")
			case 1:
				writeBelow(t, name+".TXT", "\ufeff"+strings.ReplaceAll(text, "\n", "\r\n")+"\r\n")
			case 2:
				writeBelow(t, name, strings.ReplaceAll(text, "é", "\xe9"))
			case 3:
				writeBelow(t, name+".md", text)
			}
		}
		for _, clutter := range []string{".DS_Store", "0.txt~", "README.txt", "desktop.ini"} {
			writeBelow(t, path.Join(folder, class, clutter), "not a record")
		}
	}

	var table strings.Builder
	if err := csv.NewWriter(&table).WriteAll(rows); err != nil {
		t.Fatal(err)
	}
	write(t, path.Base(folder)+".csv", table.String())
}

// tensorBytes returns the weights of m.safetensors without the header, which names the data of the job.
func tensorBytes(t *testing.T) []byte {
	t.Helper()
	file, err := os.ReadFile("m.safetensors")
	if err != nil {
		t.Fatal(err)
	}
	return file[8+binary.LittleEndian.Uint64(file):]
}

func TestAFolderOfTextsTrainsTheModelOfItsTable(t *testing.T) {
	inFolderWithEncoders(t)
	writeTexts(t, "mail", 24, "ham", "spam")
	for _, model := range tier.Below(tier.CI, []string{""}, []string{"", "bert"}) {
		trainTo(t, &jobfile.File{Path: "mail.csv", Auto: &jobfile.Auto{Target: "label", Model: model}})
		weights, want := tensorBytes(t), typedJSON[evalJSON](t, "eval", "m.safetensors", "mail.csv").Loss

		trainTo(t, &jobfile.File{Path: "mail", Auto: &jobfile.Auto{Model: model}})
		if !bytes.Equal(tensorBytes(t), weights) {
			t.Errorf("model %q: the folder and the table give different weights", model)
		}
		for _, records := range []string{"mail", "mail.csv"} {
			if got := typedJSON[evalJSON](t, "eval", "m.safetensors", records).Loss; got != want {
				t.Errorf("model %q has the loss %v on %s, want %v", model, got, records, want)
			}
		}
	}
}

func TestPredictingTextFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	writeTexts(t, "mail", 24, "-1", "0", "=1", "NA")
	if got, want := trainTo(t, &jobfile.File{Path: "mail", Auto: &jobfile.Auto{}}), []string{"-1", "0", "=1", "NA"}; !slices.Equal(got, want) {
		t.Fatalf("the classes are %q, want %q", got, want)
	}
	writeBelow(t, "new/a.txt", "w7 is the w7")
	writeBelow(t, "new/b.txt", "\x00\x00\x01\x02\x03")
	writeBelow(t, "new/later/c.txt", "w5 is the w5")

	for records, want := range map[string][]string{
		"new":       {"new/a.txt  NA", "new/b.txt line 1  error", "is binary", "new/later/c.txt  0"},
		"new/a.txt": {"new/a.txt  NA"},
		"new/a*":    {"new/a.txt  NA"},
		"mail.csv":  {"line 2  -1"},
	} {
		out, err := typed(t, "predict", "m.safetensors", records)
		if (err != nil) != (records == "new") {
			t.Errorf("%s: %v", records, err)
		}
		for _, part := range want {
			if !strings.Contains(out, part) {
				t.Errorf("%s: no %q in\n%s", records, part, out)
			}
		}
	}
	if out := typedLine(t, "predict m.safetensors new/a.txt --format csv"); !strings.HasPrefix(out, "file,class,") {
		t.Errorf("the CSV file begins with\n%s", out)
	}
	if _, err := typed(t, "eval", "m.safetensors", "new/later"); err == nil || !strings.Contains(err.Error(), "have no classes") {
		t.Errorf("eval without class folders: %v", err)
	}

	// The mistakes name their files, and have no line numbers.
	writeBelow(t, "marked/0/right.txt", "w5 is the w5")
	writeBelow(t, "marked/=1/wrong.txt", "=w7 is\r\nthe w7\r\n")
	for flags, want := range map[string]string{
		"":             `1 of 2 records are wrong.*\nmarked/=1/wrong.txt  actual =1  predicted NA  \(.* %\)\n    =w7 is the w7\n$`,
		"--format csv": `^file,target,predicted,confidence,text\nmarked/=1/wrong.txt,'=1,NA,[\d.]+,"'=w7 is\nthe w7"\n`,
	} {
		if out := typedLine(t, "eval m.safetensors marked --errors 5 "+flags); !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("--errors %s printed\n%s\nwant %s", flags, out, want)
		}
	}

	if out := typedLine(t, "validate --resolved mail --model m.safetensors"); !strings.Contains(out, "weights: m.safetensors") {
		t.Errorf("the model is not continued:\n%s", out)
	}
}

func TestLayoutsOfTextFolders(t *testing.T) {
	inFolderWithEncoders(t)
	writeTexts(t, "imdb/train", 24, "neg", "pos")
	writeTexts(t, "imdb/test", 8, "neg", "pos")
	for _, name := range []string{"imdb/train/unsup/0.txt", "imdb/train/urls.txt", "imdb/train/pos/scan.pdf", "notes/docs/a.txt", "notes/src/b.py", "notes/t.csv"} {
		writeBelow(t, name, "a,b\n1,2\n")
	}
	for i := range 8 {
		writeBelow(t, fmt.Sprintf("books/%c/%d.txt", 'a'+i%2, i), strings.Repeat("once upon a time\n", 100))
		writeBelow(t, fmt.Sprintf("tables/%c/%d.txt", 'a'+i%2, i), fmt.Sprintf("x,y\n%d.5,a\n1.%d,b\n2.%d,a\n", i, i, i))
		writeBelow(t, fmt.Sprintf("corpus/%s/%d.txt", []string{"train", "test"}[i%2], i), "once upon a time\n")
	}

	var archive bytes.Buffer
	packer := tar.NewWriter(&archive)
	if err := errors.Join(packer.AddFS(os.DirFS("books")), packer.Close()); err != nil {
		t.Fatal(err)
	}
	write(t, "books.tar", archive.String())

	for line, want := range map[string][]string{
		"init books.tar":            {"unpack it"},
		"data imdb":                 {"train for training, test for the test", "48 records", "16 records", "2 files without a class", "train/pos/scan.pdf"},
		"init imdb --model bert":    {"text_files: true", "train: imdb/train", "test: imdb/test"},
		"init books --model bert":   {"text_files: true", "label: category"},
		"init books --model base":   {"format: language"},
		"init tables --target y":    {"x: number"},
		"init notes":                {"--target must name"},
		"init corpus":               {"--target must name"},
		"init books --model ./typo": {"there is no folder"},
	} {
		out, err := typed(t, strings.Fields(line)...)
		for _, part := range want {
			if got := fmt.Sprint(out, err); !strings.Contains(got, part) {
				t.Errorf("%s: no %q in\n%s", line, part, got)
			}
		}
	}
	typedLine(t, "submit imdb -c="+startCoordinator(t))
}
