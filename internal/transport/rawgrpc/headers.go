package rawgrpc

import (
	"bytes"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// contentType is the prefix of every gRPC content type. An optional suffix specifies the message encoding.
const contentType = "application/grpc"

// writeHeaders writes a HEADERS frame. If end is true, the frame holds the call's trailers and ends the stream.
func writeHeaders(out *http2.Framer, end bool, fields []hpack.HeaderField) error {
	var block bytes.Buffer
	e := hpack.NewEncoder(&block)
	for _, f := range fields {
		if err := e.WriteField(f); err != nil {
			return err
		}
	}
	if block.Len() > maxControl {
		return fmt.Errorf("the gRPC headers have %d bytes, but at most %d are allowed", block.Len(), maxControl)
	}
	return out.WriteHeaders(http2.HeadersFrameParam{StreamID: streamID, BlockFragment: block.Bytes(), EndStream: end, EndHeaders: true})
}

func fields(md metadata.MD) []hpack.HeaderField {
	var fs []hpack.HeaderField
	for key, values := range md {
		for _, v := range values {
			fs = append(fs, hpack.HeaderField{Name: strings.ToLower(key), Value: v})
		}
	}
	return fs
}

func metadataOf(h *http2.MetaHeadersFrame) metadata.MD {
	md := metadata.MD{}
	for _, f := range h.RegularFields() {
		md.Append(f.Name, f.Value)
	}
	return md
}

// statusFields returns the gRPC trailers that report err as the call's status.
func statusFields(err error) []hpack.HeaderField {
	s := status.Convert(err)
	return []hpack.HeaderField{
		{Name: "grpc-status", Value: strconv.Itoa(int(s.Code()))},
		{Name: "grpc-message", Value: escape(s.Message())},
	}
}

// statusOf converts the gRPC status in a call's trailers to an error. It returns nil if the call succeeded.
func statusOf(h *http2.MetaHeadersFrame) error {
	md := metadataOf(h)
	code, err := strconv.ParseUint(strings.Join(md.Get("grpc-status"), ","), 10, 32)
	if err != nil {
		return fmt.Errorf("%w: the stream ended without a gRPC status, with the HTTP status %q", ErrProtocol, h.PseudoValue("status"))
	}
	message := strings.Join(md.Get("grpc-message"), ",")
	if text, err := url.PathUnescape(message); err == nil {
		message = text
	}
	return status.Error(codes.Code(code), message)
}

// refusal returns the error for a call that the server ended without accepting it. In this case even an OK status is an
// error.
func refusal(h *http2.MetaHeadersFrame) error {
	if err := statusOf(h); err != nil {
		return err
	}
	return fmt.Errorf("%w: the stream ended before any data was sent", ErrProtocol)
}

// escape percent-encodes a message, as the grpc-message trailer requires.
func escape(s string) string {
	var b strings.Builder
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' || c == '%' {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
