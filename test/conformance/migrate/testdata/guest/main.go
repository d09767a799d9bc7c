// Command guest writes to a disk with direct I/O, and verifies it. After each round, in which it
// reads all its blocks, it prints "ROUND writes wrong".
package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
)

const (
	workers   = 4
	blocks    = 32 // of each worker
	perRound  = 16 // writes of each worker
	blockSize = 4096
	stride    = 1 << 20
)

var writes, wrong atomic.Int64

type worker struct {
	disk     *os.File
	n        int
	buffer   []byte
	versions [blocks]uint64
}

func must[T any](value T, err error) T {
	if err != nil {
		fmt.Println("FAIL", err)
		os.Exit(1)
	}
	return value
}

func (w *worker) offset(block int) int64 { return int64(block*stride + w.n*blockSize) }

// content is all zeroes before the first write.
func (w *worker) content(block int) []byte {
	version := w.versions[block]
	return bytes.Repeat(binary.LittleEndian.AppendUint64(nil, version<<32|min(version, 1)*uint64(w.offset(block))), blockSize/8)
}

func (w *worker) runRound() {
	for range perRound {
		block := rand.IntN(blocks)
		w.versions[block]++
		copy(w.buffer, w.content(block))
		must(w.disk.WriteAt(w.buffer, w.offset(block)))
		writes.Add(1)
	}
	if rand.IntN(4) == 0 {
		must(0, w.disk.Sync())
	}
	for block := range blocks {
		must(w.disk.ReadAt(w.buffer, w.offset(block)))
		if !bytes.Equal(w.buffer, w.content(block)) {
			wrong.Add(1)
			fmt.Printf("WRONG offset %d begins with %x, want version %d\n", w.offset(block), w.buffer[:8], w.versions[block])
		}
	}
}

func main() {
	disk := must(os.OpenFile(os.Args[1], os.O_RDWR|syscall.O_DIRECT, 0))
	var all [workers]worker
	for n := range all {
		all[n] = worker{disk: disk, n: n, buffer: must(syscall.Mmap(-1, 0, blockSize, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE))}
	}
	for {
		var round sync.WaitGroup
		for n := range all {
			round.Go(all[n].runRound)
		}
		round.Wait()
		fmt.Println("ROUND", writes.Load(), wrong.Load())
	}
}
