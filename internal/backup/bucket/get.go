package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/minio/minio-go/v7"
)

// Get implements [Bucket].
func (s *S3) Get(ctx context.Context, key string, limit int64) ([]byte, error) {
	return s.read(ctx, key, func(ctx context.Context, options minio.GetObjectOptions) ([]byte, error) {
		return s.readWhole(ctx, key, options, min(limit, MaxObjectSize))
	})
}

// GetRange implements [Bucket].
func (s *S3) GetRange(ctx context.Context, key string, span Range) ([]byte, error) {
	if err := span.Check(); err != nil {
		return nil, s.describe("get", key, err)
	}
	return s.read(ctx, key, func(ctx context.Context, options minio.GetObjectOptions) ([]byte, error) {
		return s.readRange(ctx, key, options, span)
	})
}

func (s *S3) read(ctx context.Context, key string, try func(context.Context, minio.GetObjectOptions) ([]byte, error)) ([]byte, error) {
	var data []byte
	err := s.withVersion(ctx, key, func(version string) error {
		return s.retry(ctx, func(ctx context.Context, x *exchange) (err error) {
			x.wantsObject = true
			data, err = try(ctx, minio.GetObjectOptions{VersionID: version})
			return err
		})
	})
	if err != nil {
		return nil, s.describe("get", key, err)
	}
	return data, nil
}

func (s *S3) readWhole(ctx context.Context, key string, options minio.GetObjectOptions, limit int64) ([]byte, error) {
	body, info, _, err := s.client.GetObject(ctx, s.location.Bucket, s.fullKey(key), options)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	if info.ETag == "" {
		return nil, errNotS3
	}
	if info.Size < 0 { // a proxy has removed the length, which shows whether the body is complete
		if info, err = s.client.StatObject(ctx, s.location.Bucket, s.fullKey(key), options); err != nil || info.Size < 0 {
			return nil, errors.New("the answer has no length")
		}
	}
	if info.Size > limit {
		return nil, &failure{class: ErrTooLarge, cause: fmt.Sprintf("it has %d bytes, and the limit is %d", info.Size, limit)}
	}
	return readExactly(body, info.Size)
}

func (s *S3) readRange(ctx context.Context, key string, options minio.GetObjectOptions, span Range) ([]byte, error) {
	if err := options.SetRange(span.Offset, span.Offset+span.Length-1); err != nil {
		return nil, err
	}
	body, info, header, err := s.client.GetObject(ctx, s.location.Bucket, s.fullKey(key), options)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	if info.ETag == "" {
		return nil, errNotS3
	}
	if err := span.checkAnswer(header, info.Size); err != nil {
		return nil, err
	}
	return readExactly(body, span.Length)
}

// checkAnswer compares the range with the one that the store sends in size bytes.
func (r Range) checkAnswer(header http.Header, size int64) error {
	first, last := int64(0), size-1 // a store may answer with the whole object
	text := header.Get("Content-Range")
	if _, err := fmt.Sscanf(text, "bytes %d-%d/", &first, &last); err != nil && (text != "" || size < 0) {
		return errNotS3
	}
	switch {
	case last < r.Offset+r.Length-1:
		return &failure{class: ErrRange, cause: fmt.Sprintf("it has %d bytes, not %d", last+1, r.Offset+r.Length)}
	case first != r.Offset:
		return &failure{class: ErrInvalid, cause: "the store ignores ranges", next: "let its proxy pass the Range header"}
	}
	return nil
}

func readExactly(body io.Reader, size int64) ([]byte, error) {
	data := make([]byte, size)
	if n, err := io.ReadFull(body, data); err != nil {
		return nil, fmt.Errorf("the answer ends after %d of %d bytes: %w", n, size, err)
	}
	return data, nil
}
