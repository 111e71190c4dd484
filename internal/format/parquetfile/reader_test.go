package parquetfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// listFile returns a file with the row [7, 8], whose repetition levels are 0 and 1.
func listFile(t *testing.T) []byte {
	type row struct{ X []int32 }
	var b bytes.Buffer
	w := parquet.NewGenericWriter[row](&b, parquet.DataPageVersion(1))
	_, err := w.Write([]row{{[]int32{7, 8}}})
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func firstRow(file []byte) (string, error) {
	r, err := Open(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return "", err
	}
	fields, err := r.Next()
	return strings.Join(fields, "|"), err
}

func TestUnknownTypeIsRefused(t *testing.T) {
	file := listFile(t)
	at := len(file) - 8 - int(binary.LittleEndian.Uint32(file[len(file)-8:]))
	var meta format.FileMetaData
	if _, err := decode(file[at:], &meta); err != nil {
		t.Fatal(err)
	}
	meta.Schema[1].Type.V = -7
	footer, err := thrift.Marshal(new(thrift.CompactProtocol), &meta)
	if err != nil {
		t.Fatal(err)
	}
	file = append(binary.LittleEndian.AppendUint32(append(file[:at:at], footer...), uint32(len(footer))), Magic...)
	if got, err := firstRow(file); err == nil || !strings.Contains(err.Error(), "unknown type -7") {
		t.Errorf("read %q, %v", got, err)
	}
}

func TestRowThatBeginsWithinAListIsRefused(t *testing.T) {
	if got, err := firstRow(listFile(t)); got != "[7, 8]" || err != nil {
		t.Fatalf("read %q, %v", got, err)
	}
	var b bytes.Buffer
	w := parquet.NewWriter(&b, parquet.NewSchema("", parquet.Group{"X": parquet.Repeated(parquet.Int(32))}), parquet.DataPageVersion(1))
	_, err := w.WriteRows([]parquet.Row{{parquet.Int32Value(7).Level(1, 1, 0), parquet.Int32Value(8).Level(0, 1, 0)}})
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	if got, err := firstRow(b.Bytes()); err == nil || !strings.Contains(err.Error(), "begins within a list") {
		t.Errorf("read %q, %v", got, err)
	}
}
