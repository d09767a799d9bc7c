package gate

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"testing"
	"testing/iotest"
)

func words(all ...uint32) []byte {
	b, _ := binary.Append(nil, binary.BigEndian, all)
	return b
}

// compound is a record with SEQUENCE, PUTFH and the words of count more operations.
func compound(count uint32, ops ...uint32) []byte {
	body := words(slices.Concat([]uint32{7, typeCall, 2, 100003, 4, 1, 1, 4, 0, 0, 0, 0, 2, 2 + count, opSequence}, make([]uint32, 8), []uint32{opPutFH, 3, 0x61626300}, ops)...)
	return append(words(lastFragment|uint32(len(body))), body...)
}

func setAttr(bits uint32, values ...uint32) []byte {
	return compound(1, slices.Concat([]uint32{opSetAttr, 0, 0, 0, 0, 3, 0, bits, 0, 4 * uint32(len(values))}, values)...)
}

func TestMend(t *testing.T) {
	const mode, owner, group, modified, digits = 1 << 1, 1 << 4, 1 << 5, 1 << 22, 0x31303030
	hole := []uint32{opDeallocate, 0, 0, 0, 0, 0, 2, 0, 3}
	for name, c := range map[string]struct{ record, want []byte }{
		"owner of 4 digits":   {setAttr(owner, 4, digits), setAttr(owner, 5, digits, 0)},
		"group of 8 digits":   {setAttr(owner|group, 4, digits, 8, digits, digits), setAttr(owner|group, 4, digits, 9, digits, digits, 0)},
		"a mode like a count": {setAttr(mode|owner, 8, 1, 0x31000000), nil},
		"a time like digits":  {setAttr(owner|modified, 4, digits, 1, 0, 4, digits), nil},
		"a name":              {setAttr(owner, 4, 0x726f6f74), nil},
		"a referral":          {setAttr(mode|owner, 0o1644, 4, digits), setAttr(mode|owner, 0o644, 5, digits, 0)},
		"a new referral":      {compound(1, opCreate, 2, 1, 0, 2, 0, mode, 4, 0o1600), compound(1, opCreate, 2, 1, 0, 2, 0, mode, 4, 0o600)},
		"a sticky directory":  {setAttr(mode, 0o1777), nil},
		"a hole":              {compound(1, hole...), compound(2, append(hole, opCommit, 0, 0, 0)...)},
		"a write":             {compound(1, 38, 0, 0, 0, 0, 0, 0, 0, 4, digits), nil},
	} {
		if c.want == nil {
			c.want = c.record
		}
		if got := mend(c.record); !bytes.Equal(got, c.want) {
			t.Errorf("%s:\n%x, want\n%x", name, got, c.want)
		}
	}
}

func TestRecordsAreCountedWhenWhole(t *testing.T) {
	large := compound(1, make([]uint32, 100_000)...)
	fragments := slices.Concat(words(8, 1, typeCall), words(0), words(lastFragment|4, 9))
	stream := slices.Concat(compound(0), large, fragments, words(lastFragment|8, 1, typeReply), large[:len(large)-1])
	var out bytes.Buffer
	calls := 0
	copyRecords(&out, iotest.HalfReader(bytes.NewReader(stream)), typeCall, func() { calls++ })
	if calls != 3 || !bytes.Equal(out.Bytes(), stream) {
		t.Errorf("%d calls, and %d of %d bytes", calls, out.Len(), len(stream))
	}
}

func FuzzForward(f *testing.F) {
	f.Add(setAttr(1<<4, 4, 0x31303030))
	f.Add(compound(1, opDeallocate))
	f.Fuzz(func(t *testing.T, stream []byte) {
		copyRecords(io.Discard, bytes.NewReader(stream), typeCall, func() {})
		if got := mend(stream); len(got) != len(stream) && int(binary.BigEndian.Uint32(got)&^lastFragment) != len(got)-4 {
			t.Errorf("the mark does not fit %x", got)
		}
	})
}
