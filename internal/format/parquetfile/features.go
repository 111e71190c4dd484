package parquetfile

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/parquet-go/parquet-go"
)

// featuresKey is the metadata key under which Hugging Face's datasets library describes the columns:
//
//	{"info": {"features": {"image": {"_type": "Image"}, "label": {"_type": "ClassLabel", "names": ["cat", "dog"]}}}}
//
// A struct is described by an object of features that has no _type. A list has its element type under "feature", or is
// written as a JSON array with that one element.
const featuresKey = "huggingface"

// unlabeled is the class number that Hugging Face datasets use for a row whose label is withheld.
const unlabeled = -1

// readFeatures parses the Hugging Face metadata, and marks the columns that hold class labels or images. It skips a
// description that does not match its column, because a program that copies a table may have kept another table's
// metadata.
func (r *Reader) readFeatures(metadata string) error {
	var file struct {
		Info struct{ Features map[string]any }
	}
	if err := json.Unmarshal([]byte(metadata), &file); err != nil {
		return fmt.Errorf("they are not in the JSON format of the datasets library: %w", err)
	}
	var errs []error
	for _, n := range r.roots {
		errs = append(errs, n.setFeature(file.Info.Features[n.Name()]))
	}
	return errors.Join(errs...)
}

func (n *node) setFeature(feature any) (err error) {
	object := elementOf(feature)
	switch kind, _ := object["_type"].(string); {
	case kind == "ClassLabel" && len(n.leaves) == 1 && n.leaves[0].isInteger:
		if n.classes, err = classNames(object["names"]); err != nil {
			return fmt.Errorf("column %q: %w", n.leaves[0].name, err)
		}
	case !n.isStruct():
	case kind == "Image":
		n.isImage = len(n.children) == 2 && n.children[0].isBytes("bytes") && n.children[1].isBytes("path")
	case kind == "":
		for _, child := range n.children {
			err = errors.Join(err, child.setFeature(object[child.Name()]))
		}
	}
	return err
}

// elementOf unwraps any list types around a Hugging Face feature description, and returns the element's description. It
// returns nil if that is not a JSON object.
func elementOf(feature any) map[string]any {
	for {
		object, _ := feature.(map[string]any)
		if list, _ := feature.([]any); len(list) == 1 {
			feature = list[0]
		} else if _, typed := object["_type"].(string); typed && object["feature"] != nil {
			feature = object["feature"]
		} else {
			return object
		}
	}
}

func (n *node) isBytes(name string) bool {
	return n.Name() == name && n.Leaf() && !n.Repeated() && n.Type().Kind() == parquet.ByteArray
}

// classNames returns the class names of a Hugging Face ClassLabel, trimmed of white space like any other field. It
// fails if a name is empty or repeated.
func classNames(value any) (names []string, err error) {
	list, _ := value.([]any)
	seen := map[string]bool{}
	for i, element := range list {
		name, _ := element.(string)
		name = strings.TrimSpace(name)
		if name == "" || seen[name] {
			return nil, fmt.Errorf("class %d has an empty or duplicate name", i)
		}
		names, seen[name] = append(names, name), true
	}
	return names, nil
}

// Classes returns the class names of a column that holds Hugging Face ClassLabels or lists of them. The names are
// indexed by class number. It returns nil for other columns.
func (r *Reader) Classes(column int) []string { return r.columns[column].classes }

// IsList reports whether a column holds lists or maps.
func (r *Reader) IsList(column int) bool {
	return r.columns[column].Repeated() || r.columns[column].isList()
}

// IsImage reports whether a column holds a Hugging Face Image feature. Such columns exist only after ApplyFeatures.
func (r *Reader) IsImage(column int) bool { return r.columns[column].isImage }

// ApplyFeatures reinterprets the columns according to the Hugging Face metadata. A ClassLabel is then read as its class
// name, or as an empty field if it is -1. An Image becomes a single column that holds a data URL, or the image's path
// if the file has no bytes for it. Call ApplyFeatures before Next.
func (r *Reader) ApplyFeatures() error {
	if r.featuresErr != nil {
		return fmt.Errorf("has Hugging Face features that cannot be read (%w)", r.featuresErr)
	}
	r.names, r.columns, r.joinsImages = nil, nil, true
	for _, n := range r.roots {
		r.addColumns("", n)
	}
	for _, n := range r.columns {
		if n.classes != nil {
			n.leaves[0].nameClasses(n.classes)
		}
	}
	return nil
}

func (l *leaf) nameClasses(names []string) {
	l.isText = true
	l.append = func(dst []byte, v parquet.Value) []byte {
		class := signed(v)
		if class >= 0 && class < int64(len(names)) {
			return append(dst, names[class]...)
		}
		if class != unlabeled {
			*l.err = fmt.Errorf("column %q has the class %d, but its metadata names only %d classes", l.name, class, len(names))
		}
		return dst
	}
}

// appendImage appends the next image of the column as a data URL. If the row has no image bytes, it appends the image's
// path.
func (n *node) appendImage(dst []byte) []byte {
	file, path := n.leaves[0].take().ByteArray(), n.leaves[1].take().ByteArray()
	if len(file) == 0 {
		return append(dst, path...)
	}
	return base64.StdEncoding.AppendEncode(append(dst, "data:image/*;base64,"...), file)
}
