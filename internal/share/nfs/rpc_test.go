package nfs

import (
	"bytes"
	"encoding/binary"
	"errors"
	"runtime"
	"slices"
	"testing"
)

func words(all ...uint32) []byte {
	b, _ := binary.Append(nil, binary.BigEndian, all)
	return b
}

// replyTo is an accepted reply in which one operation has succeeded.
func replyTo(op Op, result ...uint32) []byte {
	return words(append([]uint32{1, 1, 0, 0, 0, 0, 0, 0, 1, op.code, 0}, result...)...)
}

func allOps() []Op {
	t := &Transfer{Data: make([]byte, 16)}
	return []Op{GetHandle(new(Handle)), GetAttr(new(Attr)), GetSpace(new(Attr)), SetAttr(StateID{}, Change{}), Make(Entry{}), Rename("", ""), ReadLink(new(string)),
		ReadDir(0, 0, new([]DirEntry)), Read(t), Write(t), Commit(new(Verifier)), Open(ReadOnly, new(StateID)), Lock(new(Locker), Range{}), TestLock("", new(Range)),
		exchangeID("", 0, new(Epoch), new(uint32)), createSession(new(session), 0)}
}

func TestRepliesThatLie(t *testing.T) {
	const huge = 1<<32 - 1
	transfer, list := &Transfer{Data: make([]byte, 4)}, ReadDir(0, 0, new([]DirEntry))
	entry := func(name uint32) []uint32 { return []uint32{0, 0, 1, 0, 3, 1, name, 1, entryAttrs, 12, 1, 0, 9, 0, 1} }
	for name, c := range map[string]struct {
		op     Op
		result []uint32
		want   error
	}{
		"a listing":                 {list, entry('a' << 24), nil},
		"a slash in a name":         {list, entry('/' << 24), ErrProtocol},
		"a listing without an end":  {list, []uint32{0, 0, 0, 0}, ErrProtocol},
		"a huge handle":             {GetHandle(new(Handle)), []uint32{huge}, ErrProtocol},
		"a huge bitmap":             {GetAttr(new(Attr)), []uint32{huge}, ErrProtocol},
		"missing attributes":        {GetAttr(new(Attr)), []uint32{0, 0}, ErrProtocol},
		"more data than was asked":  {Read(transfer), []uint32{0, 8, 1, 2}, ErrProtocol},
		"no data before the end":    {Read(transfer), []uint32{0, 0}, ErrProtocol},
		"more written than sent":    {Write(transfer), []uint32{5, 0, 0, 0}, ErrProtocol},
		"a session without a slot":  {createSession(new(session), 0), []uint32{0, 0, 0, 0, 0, 0, 0, huge, huge, 0, 0, 0}, ErrProtocol},
		"a session with huge slots": {createSession(new(session), 0), []uint32{0, 0, 0, 0, 0, 0, 0, huge, huge, 0, 0, huge}, nil},
	} {
		if _, err := decodeReply(replyTo(c.op, c.result...), []Op{c.op}); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestRecordsAreBounded(t *testing.T) {
	half := append(words(maxReply/2+4), make([]byte, maxReply/2+4)...)
	for name, stream := range map[string][]byte{"one huge fragment": words(1<<32 - 1), "too many fragments": slices.Concat(half, half), "empty fragments": words(0, 0)} {
		if _, err := readRecord(bytes.NewReader(stream)); !errors.Is(err, ErrProtocol) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if got, err := readRecord(bytes.NewReader(words(4, 1, lastFragment|8, 2, 3))); err != nil || !bytes.Equal(got.B, words(1, 2, 3)) {
		t.Errorf("two fragments: %v, %v", got, err)
	}
}

func FuzzReply(f *testing.F) {
	for i, op := range allOps() {
		f.Add(uint8(i), replyTo(op, make([]uint32, 40)...))
	}
	f.Fuzz(func(t *testing.T, which uint8, reply []byte) {
		ops := allOps()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _ = decodeReply(reply, ops[int(which)%len(ops):][:1])
		runtime.ReadMemStats(&after)
		if grown := after.TotalAlloc - before.TotalAlloc; grown > 1<<20+16*uint64(len(reply)) { // the fuzzer allocates too
			t.Errorf("%d bytes have allocated %d", len(reply), grown)
		}
		if record, err := readRecord(bytes.NewReader(reply)); err == nil && len(record.B) > len(reply) {
			t.Errorf("a record of %d bytes in %d", len(record.B), len(reply))
		}
	})
}
