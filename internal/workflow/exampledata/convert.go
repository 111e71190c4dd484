package exampledata

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/format/torchfile"
)

// maxUnpacked is the maximum total size of an archive's contents, in bytes.
const maxUnpacked = 256 << 20

// repack returns a converter that turns GitHub's tar.gz archive of a repository into a tar file with only the given
// folders. Nothing is unpacked to disk.
//
// GitHub does not guarantee that an archive has the same bytes on every download. The repacked file depends only on the
// names and contents of the files, so it has a stable checksum.
func repack(folders ...string) func([][]byte) ([]byte, error) {
	return func(downloads [][]byte) ([]byte, error) {
		unzipped, err := gzip.NewReader(bytes.NewReader(downloads[0]))
		if err != nil {
			return nil, err
		}
		r, files := tar.NewReader(io.LimitReader(unzipped, maxUnpacked)), map[string][]byte{}
		for room := int64(maxUnpacked); ; {
			h, err := r.Next()
			if errors.Is(err, io.EOF) {
				return pack(files)
			} else if err != nil {
				return nil, err
			}
			// Limit the unpacked sizes too, because a sparse file can be much larger than the space it takes in the
			// archive.
			room -= h.Size
			if room < 0 {
				return nil, errors.New("the downloaded archive is larger than expected when unpacked")
			}
			_, name, _ := strings.Cut(h.Name, "/") // Strip the top-level directory, which GitHub names REPOSITORY-COMMIT.
			if folder, _, _ := strings.Cut(name, "/"); h.Typeflag == tar.TypeReg && fs.ValidPath(name) && slices.Contains(folders, folder) {
				if files[name], err = io.ReadAll(r); err != nil {
					return nil, err
				}
			}
		}
	}
}

func pack(files map[string][]byte) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(files[name])), Format: tar.FormatUSTAR}); err != nil {
			return nil, err
		}
		if _, err := w.Write(files[name]); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return out.Bytes(), err
}

// checkpointWeights converts a PyTorch checkpoint to safetensors. It strips the "module." prefix that DataParallel adds
// to the tensor names.
func checkpointWeights(downloads [][]byte) ([]byte, error) {
	r, err := torchfile.OpenEntry(bytes.NewReader(downloads[0]), int64(len(downloads[0])), "state_dict")
	if err != nil {
		return nil, err
	}
	tensors, _, err := safetensors.ReadSized(r, r.Size())
	if err != nil {
		return nil, err
	}
	for i := range tensors {
		tensors[i].Name = strings.TrimPrefix(tensors[i].Name, "module.")
	}
	var out bytes.Buffer
	err = safetensors.Write(&out, tensors, nil)
	return out.Bytes(), err
}

// withCRLF restores the original CRLF line endings of a file that git has converted to LF.
func withCRLF(downloads [][]byte) ([]byte, error) {
	return bytes.ReplaceAll(downloads[0], []byte("\n"), []byte("\r\n")), nil
}

// shuffle puts rows into a pseudo-random but reproducible order, by sorting them by the SHA-256 of their first field.
func shuffle(rows [][]string) {
	slices.SortStableFunc(rows, func(a, b []string) int {
		x, y := sha256.Sum256([]byte(a[0])), sha256.Sum256([]byte(b[0]))
		return bytes.Compare(x[:], y[:])
	})
}

// questionPairs returns a converter that turns a CSV table of questions and intents into pairs of questions with the
// same intent. It makes at most perIntent pairs for each intent, and uses no row twice.
func questionPairs(perIntent int) func([][]byte) ([]byte, error) {
	return func(downloads [][]byte) ([]byte, error) {
		r := csv.NewReader(bytes.NewReader(downloads[0]))
		r.FieldsPerRecord = 2
		rows, err := r.ReadAll()
		if err != nil {
			return nil, err
		}
		rows = rows[min(1, len(rows)):]
		shuffle(rows)
		questions := map[string][]string{}
		var pairs [][]string
		for _, row := range rows {
			intent := row[1]
			all := append(questions[intent], strings.TrimSpace(row[0]))
			questions[intent] = all
			if len(all)%2 == 0 && len(all) <= 2*perIntent {
				pairs = append(pairs, []string{all[len(all)-2], all[len(all)-1], intent})
			}
		}
		var out bytes.Buffer
		err = csv.NewWriter(&out).WriteAll(append([][]string{{"question", "similar", "intent"}}, pairs...))
		return out.Bytes(), err
	}
}

// maxCommand is the maximum length, in bytes, of the shell commands and descriptions that commandQueries keeps.
const maxCommand = 64

// commandQueries returns a converter that builds a retrieval dataset, in JSON Lines, from a file of descriptions and a
// file of the matching shell commands.
//
// The converter drops long and duplicate entries, shuffles the remaining rows, and keeps rows[from:to]. If the caller
// asks for negatives, each row also gets a hard negative, which is a similar but wrong answer. It is the next kept
// command that runs the same program, if there is one.
func commandQueries(from, to int, negatives bool) func([][]byte) ([]byte, error) {
	return func(downloads [][]byte) ([]byte, error) {
		queries, commands := strings.Split(string(downloads[0]), "\n"), strings.Split(string(downloads[1]), "\n")
		var rows [][]string
		seen := map[string]bool{"": true}
		for i := range min(len(queries), len(commands)) {
			query, command := strings.TrimSpace(queries[i]), strings.TrimSpace(commands[i])
			if !seen[query] && !seen[command] && max(len(query), len(command)) <= maxCommand {
				rows, seen[query], seen[command] = append(rows, []string{command, query, strings.Fields(command)[0]}), true, true
			}
		}
		if len(rows) < to {
			return nil, fmt.Errorf("the downloaded dataset has too few usable rows: it has %d, but the example needs %d", len(rows), to)
		}
		shuffle(rows)
		rows = rows[from:to]
		var out bytes.Buffer
		w := json.NewEncoder(&out)
		w.SetEscapeHTML(false)
		for i, row := range rows {
			// Search for the hard negative from the next row on, and wrap around at the end.
			others, neg := slices.Concat(rows[i+1:], rows[:i]), []string{}
			if j := slices.IndexFunc(others, func(other []string) bool { return other[2] == row[2] }); negatives && j >= 0 {
				neg = others[j][:1]
			}
			err := w.Encode(struct {
				Query string   `json:"query"`
				Pos   []string `json:"pos"`
				Neg   []string `json:"neg"`
			}{row[1], row[:1], neg})
			if err != nil {
				return nil, err
			}
		}
		return out.Bytes(), nil
	}
}
