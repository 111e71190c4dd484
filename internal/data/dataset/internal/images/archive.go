package images

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
	"unique"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
)

// maxLabelFile is the maximum number of bytes that are read from a WebDataset label file (KEY.cls or KEY.json).
const maxLabelFile = 16 << 20

// sample holds the label of one WebDataset sample, which is a group of files with the same key. flaw explains why the
// label is invalid, if it is.
type sample struct {
	label, flaw string
	fromCLS     bool // true if the label comes from a .cls file, which takes precedence over a .json file
	images      int
}

// listTar lists the files of a tar archive. A label file that belongs to an image is not listed, and its label is
// attached to the image instead. The label file may be anywhere in the archive.
//
// If reachedEnd is true, all files were listed, and err can only describe a problem with the end of the archive.
func listTar(ctx context.Context, src *datafile.File) (members []member, reachedEnd bool, err error) {
	archive, err := src.Tar(ctx)
	if err != nil {
		return nil, false, err
	}

	samples := map[string]*sample{}
	var images int64
	for {
		name, _, err := archive.Next()
		reachedEnd = err == io.EOF
		if reachedEnd {
			members, err = attachLabels(members, samples), archive.CheckEnd()
		}
		if bad, ok := errors.AsType[*datafile.Error](err); ok && images > 0 {
			bad.Record, bad.HasRecord = images-1, true
		}
		if err != nil || reachedEnd {
			return members, reachedEnd, err
		}

		m := member{name: name, index: len(members), isImage: filekind.Is(name, filekind.Image)}
		if !m.isImage {
			m.isImage = inspect(archive, name, samples)
		}
		if m.isImage {
			images++
		}
		members = append(members, m)
	}
}

// inspect examines a file that does not have an image extension, and reports whether its content is an image. If it is
// a label file, its label is added to samples.
func inspect(file io.Reader, name string, samples map[string]*sample) (isImage bool) {
	limit := int64(filekind.ImageBytes)
	if isLabelFile(name) {
		limit = maxLabelFile
	}
	// Ignore the error: the archive reports the damage when it advances to the next file.
	content, _ := io.ReadAll(io.LimitReader(file, limit))
	isImage = filekind.Sniff(content, filekind.Image).Class != 0
	if isImage || !isLabelFile(name) {
		return isImage
	}

	s := &sample{fromCLS: filekind.Is(name, filekind.Label)}
	content = bytes.TrimSpace(bytes.TrimPrefix(content, []byte("\ufeff")))
	if s.fromCLS {
		s.label, s.flaw = textLabel(string(content))
	} else {
		s.label, s.flaw = jsonLabel(content)
	}
	if old := samples[stem(name)]; old == nil || !old.fromCLS {
		samples[stem(name)] = s
	}
	return false
}

func isLabelFile(name string) bool { return filekind.Is(name, filekind.Label|filekind.JSON) }

func stem(name string) string { return strings.TrimSuffix(name, path.Ext(name)) }

// attachLabels gives each image the label from the label file with the same name, and removes those label files from
// members. An image KEY.input.jpg also matches KEY.cls or KEY.output.cls.
func attachLabels(members []member, samples map[string]*sample) []member {
	byKey := map[string]*sample{}
	for name, s := range samples {
		if _, several := byKey[inventory.SampleKey(name)]; several {
			s = samples[inventory.SampleKey(name)]
		}
		byKey[inventory.SampleKey(name)] = s
	}

	for i := range members {
		m := &members[i]
		s := cmp.Or(samples[stem(m.name)], byKey[inventory.SampleKey(m.name)])
		if s == nil || !m.isImage {
			continue
		}
		m.label, m.flaw = s.label, s.flaw
		s.images++
		if s.images > 1 {
			m.label, m.flaw = "", "another image has the same WebDataset key (its name without the extension); give each image a unique key"
		}
	}
	return slices.Clone(slices.DeleteFunc(members, func(m member) bool {
		return !m.isImage && isLabelFile(m.name) && samples[stem(m.name)].images > 0
	}))
}

// textLabel converts the text of a label, which is a number or a name, to a class name. If the text is invalid, flaw
// describes the problem.
func textLabel(text string) (label, flaw string) {
	const maxName = 256
	if n, err := strconv.ParseInt(strings.TrimSuffix(text, ".0"), 10, 64); err == nil {
		text = strconv.FormatInt(n, 10)
	}
	if text == "" || len(text) > maxName || !utf8.ValidString(text) || strings.ContainsAny(text, "\x00\r\n") {
		return "", fmt.Sprintf("its label is %.40q; expected one number or name, in UTF-8", text)
	}
	return unicode15.NFC.String(text), ""
}

// notFinite matches NaN and Infinity, which Python writes into JSON although they are not valid there.
var notFinite = regexp.MustCompile(`([:,\[]\s*)(NaN|-?Infinity)\b`)

// jsonLabel extracts the class name from a .json label file, which holds either an object with a label key or a bare
// value. If it has no valid label, flaw describes the problem.
func jsonLabel(content []byte) (label, flaw string) {
	if !json.Valid(content) {
		content = notFinite.ReplaceAll(content, []byte("${1}null"))
	}
	var value any
	if err := json.Unmarshal(content, &value); err != nil || !utf8.Valid(content) {
		return "", "its .json file is not valid JSON in UTF-8; write it again"
	}
	object, isObject := value.(map[string]any)
	if isObject {
		value = nil
		for _, key := range []string{"label", "cls", "class", "category"} {
			if value == nil {
				value = object[key]
			}
		}
	}

	switch v := value.(type) {
	case nil:
		flaw = fmt.Sprintf(`its .json file has the keys %.200s, but no value of "label", "cls", "class" or "category"; rename the key of the class, or add a .cls file`,
			fmt.Sprintf("%q", slices.Sorted(maps.Keys(object))))
		return "", unique.Make(flaw).Value() // Intern the string, because millions of samples may have the same message.
	case string:
		return textLabel(strings.TrimSpace(v))
	case bool:
		return strconv.FormatBool(v), ""
	case float64:
		if v == math.Trunc(v) && math.Abs(v) < 1<<53 {
			return strconv.FormatInt(int64(v), 10), ""
		}
	}
	return "", fmt.Sprintf("the label in its .json file is %.40s; expected one integer or name", fmt.Sprint(value))
}

func seekTar(ctx context.Context, src *datafile.File) (seekFunc, error) {
	archive, err := src.Tar(ctx)
	next := 0
	return func(m member) (_ []byte, err error) {
		var name string
		var size int64
		for ; next <= m.index && err == nil; next++ {
			name, size, err = archive.Next()
		}
		if err != nil || name != m.name {
			return nil, cmp.Or(err, errChanged)
		}
		return readAll(archive, size)
	}, err
}
