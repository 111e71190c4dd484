package offload

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"slices"
)

// Items and results are sent in gob encoding. Their image files or pixels follow as raw attachments, because gob would
// copy them four times.

var errTruncated = errors.New("received an incomplete message from another process while encoding the data")

// numberBytes is the size of the integer that is appended to each message between a parent and a child process.
const numberBytes = 8

// withNumber appends an 8-byte number to a message, in place if the slice has enough capacity.
func withNumber(data []byte, n int64) []byte {
	return binary.LittleEndian.AppendUint64(data, uint64(n))
}

func cutNumber(message []byte) (data []byte, n int64, err error) {
	end := len(message) - numberBytes
	if end < 0 {
		return nil, 0, errTruncated
	}
	if end > 0 {
		data = message[:end]
	}
	return data, int64(binary.LittleEndian.Uint64(message[end:])), nil
}

// withPiece appends a Piece to a message.
func withPiece(data []byte, p Piece) []byte {
	return withNumber(withNumber(withNumber(append(data, p.End...), int64(len(p.End))), p.Bytes), p.Shard)
}

func cutPiece(message []byte) (data []byte, p Piece, err error) {
	var end int64
	for _, n := range []*int64{&p.Shard, &p.Bytes, &end} {
		if message, *n, err = cutNumber(message); err != nil {
			return nil, p, err
		}
	}
	if end < 0 || end > int64(len(message)) {
		return nil, p, errTruncated
	}
	at := int64(len(message)) - end
	p.End = message[at:]
	return message[:at], p, nil
}

// pack gob-encodes a value. The attachments point to byte slices inside the value. They are left out of the gob
// encoding and appended raw after it.
func pack(v any, attachments ...*[]byte) ([]byte, error) {
	contents, size := make([][]byte, len(attachments)), 4*numberBytes // Leave space for withPiece and withNumber.
	for i, a := range attachments {
		contents[i], *a = *a, nil
		size += binary.MaxVarintLen64 + len(contents[i])
	}

	var head bytes.Buffer
	err := gob.NewEncoder(&head).Encode(v)
	message := slices.Grow(head.Bytes(), size)
	for i, content := range contents {
		message = append(binary.AppendUvarint(message, uint64(len(content))), content...)
		*attachments[i] = content
	}
	return message, err
}

// unpack reverses pack. The attachments share the memory of the message.
func unpack[T any](message []byte, attachments func(T) []*[]byte) (v T, err error) {
	rest := bytes.NewBuffer(message)
	if err := gob.NewDecoder(rest).Decode(&v); err != nil || attachments == nil {
		return v, err
	}

	for _, a := range attachments(v) {
		size, err := binary.ReadUvarint(rest)
		if err != nil || size > uint64(rest.Len()) {
			return v, errTruncated
		}
		*a = slices.Clip(rest.Next(int(size)))
	}
	return v, nil
}

func filesOf(items []Item) (files []*[]byte) {
	for _, item := range items {
		if item.Image != nil {
			files = append(files, &item.Image.File)
		}
	}
	return files
}

func pixelsOf(results []Result) (pixels []*[]byte) {
	for i := range results {
		pixels = append(pixels, &results[i].Pixels)
	}
	return pixels
}

// PackResults serializes the results of a task.
func PackResults(results []Result) ([]byte, error) { return pack(results, pixelsOf(results)...) }

// UnpackResults reverses PackResults.
func UnpackResults(output []byte) ([]Result, error) { return unpack(output, pixelsOf) }
