package outfile

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
)

// Kind describes an output's content. An output replaces only a file of its own kind, because any other file shows that the
// user has mistaken the flag or the name. The kind of a file is judged by its content, since its name proves nothing.
//
// A Kind's value completes the sentence "the file is not …".
type Kind string

// These are the kinds of outputs.
const (
	ModelFile   Kind = "a model that lockstep has written"
	ONNX        Kind = "an ONNX model"
	GGUF        Kind = "a GGUF model"
	Gradients   Kind = "a file of gradients"
	JobFile     Kind = "a job file"
	Study       Kind = "the study file of a search"
	Trace       Kind = "a trace"
	Backup      Kind = "a backup"
	PNG         Kind = "a PNG image"
	IDX         Kind = "an IDX file of images"
	Array       Kind = "a NumPy array"
	Text        Kind = "plain text"
	Predictions Kind = "a table of predictions"
	Mistakes    Kind = "a list of mistakes"
)

// maxDocument is the number of bytes that are read to recognize a job file, a study, or the first record of a table.
const maxDocument = 64 << 20

// isAt reports whether the regular file at path is of this kind. A file that cannot be read is not.
func (k Kind) isAt(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()

	head := make([]byte, filekind.HeadBytes)
	n, _ := f.ReadAt(head, 0) // Ignore the error: a short head matches no kind.
	begins := func(prefix string) bool { return bytes.HasPrefix(head[:n], []byte(prefix)) }
	text := io.LimitReader(f, maxDocument)

	switch k {
	case ModelFile, Gradients:
		_, metadata, _ := safetensors.ReadHead(f) // Ignore the error: another format has no metadata.
		if k == Gradients {
			return metadata["inference_loss"] != ""
		}
		return metadata[startmodel.MetaJob] != ""
	case ONNX:
		// The protobuf message begins with the version of the format, and with the name of the program that wrote it.
		return regexp.MustCompile(`^\x08[\x01-\x7f]\x12[\x01-\x7f]\w`).Match(head)
	case GGUF:
		return begins("GGUF")
	case JobFile:
		return isJob(text)
	case Study:
		study := firstObject(text)
		return study["search"] != nil && study["trials"] != nil
	case Trace:
		return begins(`{"traceEvents":`)
	case Backup: // The backup command itself keeps an archive that turns out to be something else.
		return filekind.Sniff(head[:n], filekind.Zip|filekind.Compressed).Class != 0
	case PNG:
		return filekind.Sniff(head[:n], filekind.Image).Name == "PNG"
	case IDX:
		return begins("\x00\x00\x08\x03") || begins("\x00\x00\x08\x04")
	case Array:
		return filekind.Sniff(head[:n], filekind.Array).Class != 0
	case Text:
		return !bytes.ContainsRune(head[:n], 0)
	}

	// The remaining kinds are tables, in any of their formats.
	if begins("[]\n") && n == len("[]\n") {
		return true
	}
	if begins("{") || begins("[\n{") {
		return k.isObject(string(bytes.TrimPrefix(head[:n], []byte("[\n"))), firstObject(text))
	}
	if filekind.Sniff(head[:n], filekind.Parquet).Class != 0 {
		return k.isTable(parquetHead(f))
	}
	table := csv.NewReader(text)
	columns, _ := table.Read() // Ignore the errors: a text that is not CSV has no columns, and a table may have no rows.
	row, _ := table.Read()
	return k.isTable(columns, row)
}

// isObject reports whether the first JSON object of a file, whose text begins with head, is of this kind.
func (k Kind) isObject(head string, object map[string]json.RawMessage) bool {
	if k == Mistakes {
		fields := slices.Collect(maps.Keys(object))
		return slices.ContainsFunc(fields, isPlace) && slices.Contains(fields, "target") && slices.Contains(fields, "predicted")
	}

	// A prediction begins with the number of its record, and holds an error or the answer of one of the tasks.
	answers := []string{"error", "probability", "values", "outputs", "score", "finish_reason", "items", "words", "forecast"}
	hasAnswer := slices.ContainsFunc(answers, func(name string) bool { return object[name] != nil })
	return hasAnswer && strings.HasPrefix(head, `{"record":`) && strings.Trim(string(object["record"]), "0123456789") == ""
}

// isTable reports whether a table with these columns and this first row is of this kind. The row may be nil.
func (k Kind) isTable(columns, row []string) bool {
	if len(columns) == 0 {
		return false
	}
	if k == Mistakes {
		return isPlace(columns[0]) && slices.Contains(columns, "target") && slices.Contains(columns, "predicted")
	}

	// Predictions say where their record or their step of a forecast is, and end with a column for the record's error. In a
	// user's table, a column of that name would hold a number or a flag, and not a sentence or nothing.
	if !isPlace(columns[0]) && !slices.Contains(columns, "step") {
		return false
	}
	// A forecast adds the suffix _2 to a repeated name. The prediction for a window has its step after the error.
	failure := len(columns) - 1
	switch strings.TrimSuffix(columns[failure], "_2") {
	case "error":
	case "step":
		if failure = slices.Index(columns, "error"); failure < 0 || !isPlace(columns[0]) {
			return false
		}
	default:
		return false
	}
	return failure >= len(row) || row[failure] == "" || strings.Contains(row[failure], " ")
}

func isPlace(column string) bool { return column == "line" || column == "file" || column == "record" }

// firstObject returns the fields of the JSON object with which a text begins, also inside an array. It returns nil if
// there is no such object.
func firstObject(text io.Reader) (fields map[string]json.RawMessage) {
	var first [1]byte
	if _, err := io.ReadFull(text, first[:]); err == nil && first[0] != '[' {
		text = io.MultiReader(bytes.NewReader(first[:]), text)
	}
	_ = json.NewDecoder(text).Decode(&fields) // Ignore the error: the fields then stay nil.
	return fields
}

// parquetHead returns the columns and the first row of a Parquet file, as far as they can be read.
func parquetHead(f *os.File) (columns, row []string) {
	info, err := f.Stat()
	if err != nil {
		return nil, nil
	}
	table, err := parquetfile.Open(f, info.Size())
	if err != nil {
		return nil, nil
	}
	row, _ = table.Next() // Ignore the error: the table may have no rows.
	return table.Names(), row
}

// isJob reports whether a text is a job file in JSON or YAML. The job need not be valid.
func isJob(r io.Reader) bool {
	text, _ := io.ReadAll(r) // Ignore the error: a part of the file may suffice.
	if fields := firstObject(bytes.NewReader(text)); fields != nil {
		return bytes.HasPrefix(fields["data"], []byte("{")) && (fields["name"] != nil || fields["model"] != nil)
	}
	has := func(key string) bool { return regexp.MustCompile(`(?m)^\x{FEFF}?` + key + ":").Match(text) }
	return has("data") && has("(name|model)")
}
