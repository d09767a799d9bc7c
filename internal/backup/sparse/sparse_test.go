package sparse

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/cask-storage/cask/internal/sys/seedtest"
)

// memory is a disk that knows no holes.
type memory struct {
	content []byte
	written int
	lose    bool // it loses a bit when it settles
}

func (m *memory) Size() int64                         { return int64(len(m.content)) }
func (m *memory) SkipZeroes(off int64) (int64, error) { return off, nil }
func (m *memory) ReadAt(p []byte, off int64) (int, error) {
	return bytes.NewReader(m.content).ReadAt(p, off)
}

func (m *memory) WriteAt(p []byte, off int64) (int, error) {
	m.written += len(p)
	return copy(m.content[off:off+int64(len(p))], p), nil
}

func (m *memory) Settle() error {
	if m.lose {
		m.content[0] ^= 2
	}
	return nil
}

func streamOf(t testing.TB, from Source) ([]byte, Summary) {
	var stream bytes.Buffer
	s, err := Send(t.Context(), &stream, from)
	if err != nil {
		t.Fatal(err)
	}
	return stream.Bytes(), s
}

func TestRoundTrip(t *testing.T) {
	rng := rand.New(rand.NewPCG(seedtest.Choose(t), 0))
	for range 20 {
		content, blocks := make([]byte, 512*(1+rng.IntN(10000))), map[int]bool{}
		f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		for range rng.IntN(5) {
			off := []int{0, len(content) - 1, min(chunkSize, len(content)) - 1, rng.IntN(len(content))}[rng.IntN(4)]
			data := content[off:min(len(content), off+1+rng.IntN(1<<rng.IntN(22)))]
			for i := range data {
				data[i] = byte(1 + i%255)
			}
			for n := off / blockSize; n <= (off+len(data)-1)/blockSize; n++ {
				blocks[n] = true
			}
			_, errWrite := f.WriteAt(data, int64(off))
			err = errors.Join(err, errWrite)
		}
		if err := errors.Join(err, f.Truncate(int64(len(content)))); err != nil {
			t.Fatal(err)
		}
		stream, sent := streamOf(t, File{f, int64(len(content))})
		to := &memory{content: make([]byte, len(content))}
		received, err := Receive(t.Context(), to, bytes.NewReader(stream), to.Size())
		if err != nil || received != sent || !bytes.Equal(to.content, content) {
			t.Fatalf("sent %v, received %v, %v", sent, received, err)
		}
		if to.written > len(blocks)*blockSize || int64(to.written) != sent.Data {
			t.Fatalf("%d bytes are written for %d blocks; the summary has %d", to.written, len(blocks), sent.Data)
		}
	}
}

func smallDisk() *memory {
	m := &memory{content: make([]byte, 2*blockSize+512)}
	m.content[0], m.content[len(m.content)-1] = 1, 1
	return m
}

func TestDamage(t *testing.T) {
	stream, _ := streamOf(t, smallDisk())
	receive := func(stream []byte, to *memory) error {
		to.content = make([]byte, smallDisk().Size())
		_, err := Receive(t.Context(), to, bytes.NewReader(stream), to.Size())
		return err
	}
	for i := range stream {
		if i > 40 && i < 4100 || i > 4140 && i < len(stream)-60 { // within the data
			continue
		}
		if err := receive(stream[:i], new(memory)); !errors.Is(err, ErrCut) {
			t.Fatalf("cut at %d: %v", i, err)
		}
		flipped := bytes.Clone(stream)
		flipped[i] ^= 0x80
		if err := receive(flipped, new(memory)); !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrCut) {
			t.Fatalf("a bit of byte %d: %v", i, err)
		}
	}
	if err := receive(stream, &memory{lose: true}); !errors.Is(err, ErrDiffers) {
		t.Errorf("a disk that loses a bit: %v", err)
	}
}

func TestFileThatHasShrunk(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := Send(t.Context(), new(bytes.Buffer), File{f, 3 * chunkSize}); err == nil {
		t.Error("what it has lost is sent as zeroes")
	}
}

// FuzzReceive: only the stream of its result is accepted.
func FuzzReceive(f *testing.F) {
	stream, _ := streamOf(f, smallDisk())
	f.Add(stream)
	f.Fuzz(func(t *testing.T, stream []byte) {
		to := &memory{content: make([]byte, smallDisk().Size())}
		if _, err := Receive(t.Context(), to, bytes.NewReader(stream), to.Size()); err != nil {
			return
		}
		if again, _ := streamOf(t, to); !bytes.HasPrefix(stream, again) {
			t.Error("the disk has another stream")
		}
	})
}
