//go:build caskzfs

package dmu_test

import (
	"flag"
	"fmt"
	"log"
	"os"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/store/dmu"
)

// shippedTests measure memory or space, or are too slow with ZFS's assertions. With -short, a build
// with the shipped ZFS runs only these, and a build with the tag zfsassertions runs
// all others. So the two builds together run each test once.
var shippedTests = []any{
	TestAgedExtent, TestCompression, TestIdleGivesMemoryBack, TestMemoryBound, TestMemoryOfGrownVolume, TestMemoryOfLargestVolume,
	TestBackEndKilled, TestVhostConformance, TestConformanceOfOtherBlockSizes, TestKill9, TestMix, TestSpoiled, TestUnreadableSector,
	TestEncryptedConformance, TestScrubNamesAllRecordsOfSharedBlock,
}

func TestMain(m *testing.M) {
	dmu.SetTrimInterval(time.Millisecond)   // during all tests
	dmu.SetBypassFor(20 * time.Millisecond) // so that writes take both ways
	if arg := os.Getenv(crashEnv); arg != "" {
		victim(arg)
	}
	if arg := os.Getenv(spoiledEnv); arg != "" {
		examine(arg)
	}
	// Child processes wait for the disk or for timers about half of their time.
	setFlag("test.parallel", fmt.Sprint(2*runtime.GOMAXPROCS(0)))
	flag.Parse()
	if testing.Short() && getFlag("test.run") == "" && getFlag("test.skip") == "" {
		selectTestsOfBuild()
	}
	os.Exit(m.Run())
}

// selectTestsOfBuild limits the run to this build's share of the tests; see shippedTests.
func selectTestsOfBuild() {
	var names []string
	for _, test := range shippedTests {
		name := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		names = append(names, name[strings.LastIndex(name, ".")+1:])
	}
	pattern := "^(" + strings.Join(names, "|") + ")$"
	if shippedZFS {
		fmt.Println("-short with the shipped ZFS: the other tests run with the tag zfsassertions")
		setFlag("test.run", pattern)
		return
	}
	fmt.Println("-short with ZFS's assertions: the other tests run without the tag zfsassertions")
	setFlag("test.skip", pattern)
}

func getFlag(name string) string { return flag.Lookup(name).Value.String() }

func setFlag(name, value string) {
	if err := flag.Set(name, value); err != nil {
		log.Fatal(err)
	}
}

// chooseSize returns short with -short, and full without it.
func chooseSize(short, full int) int {
	if testing.Short() {
		return short
	}
	return full
}
