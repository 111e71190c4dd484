package parquetfile

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// These limits protect against damaged files. The Parquet library allocates whatever sizes a file declares, so we check
// the footer and the page headers first.
const (
	maxFooter     = 256 << 20
	maxPageHeader = 16 << 20
	maxPageValues = 1 << 26
	// The limit for a page's decompressed size is either smallPage bytes or maxRatio times its compressed size,
	// whichever is larger.
	smallPage = 64 << 20
	maxRatio  = 1032
	// The limit for the number of values that a file declares is either fewValues or valuesPerByte times the file's
	// size in bytes, whichever is larger.
	fewValues     = 1 << 28
	valuesPerByte = 10_000
)

// boundedLists is a Thrift reader that rejects a list if it declares more elements than there are bytes left in the
// input.
type boundedLists struct {
	thriftReader
	size int
}

type thriftReader = thrift.Reader

func (r boundedLists) ReadList() (thrift.List, error) {
	list, err := r.thriftReader.ReadList()
	if int(list.Size) > r.size-r.BytesRead() {
		return thrift.List{}, io.ErrUnexpectedEOF
	}
	return list, err
}

// decode decodes the Thrift structure at the start of b, and returns the number of bytes that it consumed.
func decode(b []byte, into any) (int, error) {
	r := boundedLists{new(thrift.CompactProtocol).NewReaderFromBytes(b), len(b)}
	err := thrift.NewDecoder(r).Decode(into)
	return r.BytesRead(), err
}

func readAt(file io.ReaderAt, offset, length int64) ([]byte, error) {
	b := make([]byte, length)
	_, err := io.ReadFull(io.NewSectionReader(file, offset, length), b)
	return b, err
}

func checkFooter(file io.ReaderAt, size int64) error {
	end, err := readAt(file, max(size-8, 0), 8)
	length := int64(binary.LittleEndian.Uint32(end))
	if err != nil || string(end[4:]) != Magic || length > min(size-12, maxFooter) {
		return errors.New("it has no footer")
	}
	footer, err := readAt(file, size-8-length, length)
	if err != nil {
		return err
	}
	var meta format.FileMetaData
	if _, err := decode(footer, &meta); err != nil {
		return err
	}
	for _, e := range meta.Schema {
		// The library would silently read a column of an unknown type as nulls.
		if e.Type.Valid && (e.Type.V < format.Boolean || e.Type.V > format.FixedLenByteArray) {
			return fmt.Errorf("column %q has the unknown type %d", e.Name, int(e.Type.V))
		}
	}
	budget := max(fewValues, valuesPerByte*size)
	for _, group := range meta.RowGroups {
		for i := range group.Columns {
			values := max(group.NumRows, group.Columns[i].MetaData.NumValues)
			budget -= values
			if budget < 0 || group.NumRows < 0 {
				return fmt.Errorf("it declares more values than %d bytes can hold", size)
			}
		}
	}
	return nil
}

// checkPages verifies that every page of a column chunk declares a plausible size, before the library allocates memory
// for it.
func checkPages(file io.ReaderAt, size int64, chunk *format.ColumnMetaData) error {
	at := chunk.DataPageOffset
	if chunk.DictionaryPageOffset != 0 {
		at = chunk.DictionaryPageOffset
	}
	if at < 0 || at > size || chunk.TotalCompressedSize > size-at {
		return errors.New("its pages lie outside the file")
	}
	for end := at + chunk.TotalCompressedSize; at < end; {
		h, length, err := pageHeader(file, at, end)
		if err != nil {
			return err
		}
		at += length
		packed, unpacked, v2 := int64(h.CompressedPageSize), int64(h.UncompressedPageSize), h.DataPageHeaderV2.V
		values := max(h.DataPageHeader.V.NumValues, v2.NumValues, h.DictionaryPageHeader.V.NumValues)
		// In a version 2 page, the definition and repetition levels are stored uncompressed before the values.
		levels := int64(v2.DefinitionLevelsByteLength) + int64(v2.RepetitionLevelsByteLength)
		if levels < 0 || levels > packed || packed > end-at || unpacked > max(smallPage, maxRatio*packed) || values > maxPageValues {
			return fmt.Errorf("a page header has implausible sizes: %d compressed bytes, %d values and %d uncompressed bytes", packed, values, unpacked)
		}
		if (!v2.IsCompressed.Valid || v2.IsCompressed.V) && packed > levels {
			if err := checkUnpacked(io.NewSectionReader(file, at+levels, packed-levels), chunk.Codec, unpacked); err != nil {
				return err
			}
		}
		at += packed
	}
	return nil
}

func pageHeader(file io.ReaderAt, at, end int64) (*format.PageHeader, int64, error) {
	// The length of a page header is not stored, so retry with a larger read until the header decodes.
	for size := int64(1 << 10); ; size *= 16 {
		b, err := readAt(file, at, min(size, end-at))
		if err != nil {
			return nil, 0, err
		}
		h := new(format.PageHeader)
		if n, err := decode(b, h); err == nil || size >= min(end-at, maxPageHeader) {
			return h, int64(n), err
		}
	}
}

// checkUnpacked verifies that a page does not decompress to more than its declared size. LZ4 needs no check, because
// its format cannot exceed a compression ratio of 255.
func checkUnpacked(page *io.SectionReader, codec format.CompressionCodec, declared int64) (err error) {
	var r io.Reader
	var size int64
	switch codec {
	case format.Snappy: // A Snappy block begins with its decompressed size.
		// Ignore the error: the library will report a truncated page when it reads it.
		head, _ := readAt(page, 0, min(page.Size(), 5))
		n, _ := binary.ReadUvarint(bytes.NewReader(head))
		size = int64(n)
	case format.Gzip:
		r, err = gzip.NewReader(page)
	case format.Brotli:
		r = brotli.NewReader(page)
	case format.Zstd:
		r, err = zstd.NewReader(page, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(128<<20))
	}
	if r != nil && err == nil {
		size, err = io.Copy(io.Discard, io.LimitReader(r, declared+1))
	}
	if size > declared {
		return fmt.Errorf("a page unpacks to more than the %d bytes that it declares", declared)
	}
	return err
}
