package series

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
	"github.com/cask-storage/cask/pkg/block"
)

const (
	// A write sends one old block for this many changed ones. With the index, it then moves less than 1.1 times the change.
	changedPerResent = 17

	resendPageBlocks = 16384
	maxResendPages   = 64
)

// resendPlan lists the blocks that keep mostly dead parts alive, those of the emptiest part first. Collect makes it,
// and writes work through it. It is only advice: a wrong one costs transfer, and a damaged one is skipped.
type resendPlan struct {
	Pages []index.Ref `json:"pages,omitempty"`
	Done  int         `json:"done,omitempty"` // positions; each page has resendPageBlocks of them
}

// resendBlock is a position in a page: the number of a member in the page's list, and of a block in that member.
type resendBlock [2]uint64

type resendPage struct {
	Members []string      `json:"members"`
	Blocks  []resendBlock `json:"blocks"`
}

func decodeResendPage(data []byte) (page resendPage, err error) {
	if err := json.Unmarshal(data, &page); err != nil {
		return page, err
	}
	outside := func(b resendBlock) bool { return b[0] >= uint64(len(page.Members)) || b[1] >= MaxSize/BlockSize }
	if len(page.Blocks) > resendPageBlocks || slices.ContainsFunc(page.Blocks, outside) {
		return page, errors.New("the list of blocks to send again is invalid")
	}
	return page, nil
}

// advance records the work of a write, unless the plan was replaced meanwhile.
func (p resendPlan) advance(used resendPlan, positions int) resendPlan {
	if !slices.Equal(p.Pages, used.Pages) {
		return p
	}
	if p.Done = used.Done + positions; p.Done >= len(p.Pages)*resendPageBlocks {
		return resendPlan{}
	}
	return p
}

// resend stores the next blocks of the plan again, from the snapshot.
func (w *write) resend(ctx context.Context) error {
	extents, err := w.takeFromPlan(ctx, int(w.progress.Changed/BlockSize/changedPerResent))
	if err != nil || len(extents) == 0 {
		return err
	}
	if err := w.index.Packs.Flush(ctx); err != nil { // the new index is read again
		return err
	}
	for i, m := range w.members {
		if list := extents[m.Name]; list != nil {
			o := origin{start: m.Root, base: m.Root, changes: listOf(block.SetOf(list...)), unchanged: true}
			if err := w.writeMember(ctx, i, o); err != nil {
				return fmt.Errorf("volume %q: %w", m.Name, err)
			}
		}
	}
	return nil
}

func (w *write) takeFromPlan(ctx context.Context, budget int) (map[string][]block.Extent, error) {
	plan, extents := w.first.Resend, map[string][]block.Extent{}
	for budget > 0 && plan.Done+w.resent < len(plan.Pages)*resendPageBlocks {
		n, at := (plan.Done+w.resent)/resendPageBlocks, (plan.Done+w.resent)%resendPageBlocks
		page, err := index.Load(ctx, w.objects.index, plan.Pages[n], decodeResendPage)
		if errors.Is(err, ErrDamaged) {
			page = resendPage{}
		} else if err != nil {
			return nil, err
		}
		for ; budget > 0 && at < len(page.Blocks); budget, at, w.resent = budget-1, at+1, w.resent+1 {
			name := page.Members[page.Blocks[at][0]]
			extents[name] = append(extents[name], block.Extent{Off: page.Blocks[at][1] * BlockSize, Len: BlockSize})
		}
		if at >= len(page.Blocks) {
			w.resent += resendPageBlocks - at
		}
	}
	return extents, nil
}

// partUse is how much of a part the newest point needs.
type partUse struct {
	blocks int
	bytes  int64 // compressed
}

// chooseSparse returns the parts of which the newest point needs less than half, each with its place in the plan.
func chooseSparse(uses map[pack.ID]partUse, sizes map[pack.ID]int64) map[pack.ID]int {
	var sparse []pack.ID
	for id, use := range uses {
		if 2*use.bytes < sizes[id]-BlockSize { // the headers of a small part do not count as dead
			sparse = append(sparse, id)
		}
	}
	slices.SortFunc(sparse, func(a, b pack.ID) int {
		return cmp.Or(cmp.Compare(uses[a].bytes*sizes[b], uses[b].bytes*sizes[a]), cmp.Compare(a.Random, b.Random))
	})
	ranks, blocks := map[pack.ID]int{}, 0
	for rank, id := range sparse {
		if blocks += uses[id].blocks; blocks > maxResendPages*resendPageBlocks {
			break
		}
		ranks[id] = rank
	}
	return ranks
}

// planResend replaces the plan by one for the newest point.
func (s *Series) planResend(ctx context.Context, h *head, o *objects, parts []storedPack) error {
	var all resendPage
	if len(h.Points) > 0 {
		var err error
		if all, err = findBlocksToResend(ctx, o.index, h.Points[len(h.Points)-1].Members, parts); err != nil {
			return err
		}
	}
	var plan resendPlan
	w := s.newIndexWriter(h, o)
	for blocks := range slices.Chunk(all.Blocks, resendPageBlocks) {
		ref, err := w.PutJSON(ctx, resendPage{all.Members, blocks})
		if err != nil {
			return errors.Join(err, w.Packs.Wait())
		}
		plan.Pages = append(plan.Pages, ref)
	}
	if err := w.Packs.Flush(ctx); err != nil {
		return err
	}
	_, err := s.update(ctx, func(m *manifest, _ time.Time) error {
		if m.Floor > h.last || slices.Equal(m.Resend.Pages, plan.Pages) {
			return errUnchanged
		}
		m.Resend = plan
		return nil
	})
	return err
}

func findBlocksToResend(ctx context.Context, store *index.Store, members []memberRecord, parts []storedPack) (all resendPage, err error) {
	uses, sizes := map[pack.ID]partUse{}, map[pack.ID]int64{}
	for _, p := range parts {
		sizes[p.id] = p.size
	}
	err = visitBlocks(ctx, store, members, func(_ resendBlock, e index.Entry) {
		use := uses[e.Frame.Object]
		uses[e.Frame.Object] = partUse{use.blocks + 1, use.bytes + int64(e.Frame.Length)/int64(e.Blocks)}
	})
	ranks := chooseSparse(uses, sizes)
	if err != nil || len(ranks) == 0 {
		return all, err
	}
	byRank := make([][]resendBlock, len(ranks))
	err = visitBlocks(ctx, store, members, func(b resendBlock, e index.Entry) {
		if rank, ok := ranks[e.Frame.Object]; ok {
			byRank[rank] = append(byRank[rank], b)
		}
	})
	for _, m := range members {
		all.Members = append(all.Members, m.Name)
	}
	all.Blocks = slices.Concat(byRank...)
	all.Blocks = all.Blocks[:min(len(all.Blocks), maxResendPages*resendPageBlocks)]
	return all, err
}

// visitBlocks calls visit for the blocks with data, as far as the index is readable.
func visitBlocks(ctx context.Context, store *index.Store, members []memberRecord, visit func(resendBlock, index.Entry)) error {
	for i, m := range members {
		err := store.Walk(ctx, []index.Ref{m.Root}, index.Visitor{Node: func(index.Ref) {}, Unreadable: func(index.Ref) {},
			Data: func(segment uint32, e index.Entry) {
				visit(resendBlock{uint64(i), index.Offset(segment, e.Block) / BlockSize}, e)
			}})
		if err != nil {
			return err
		}
	}
	return nil
}
