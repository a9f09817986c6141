// GORM migrates changed models, and uses associations, upserts, soft deletes and transactions.

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"
)

type Author struct {
	gorm.Model
	Name  string `gorm:"size:50;not null;uniqueIndex;comment:As printed"`
	Books []Book `gorm:"constraint:OnDelete:CASCADE"`
}

type Book struct {
	ID       uint
	AuthorID uint              `gorm:"index:by_author,priority:1"`
	Title    string            `gorm:"index:by_author,priority:2;unique"`
	Price    float64           `gorm:"type:numeric(8,2);default:5;check:price >= 0"`
	Details  map[string]string `gorm:"type:jsonb;serializer:json"`
	Tags     []Tag             `gorm:"many2many:book_tags;constraint:OnDelete:CASCADE"`
}

type Tag struct {
	ID    uint
	Label string `gorm:"size:10"`
}

// ChangedTag is the next version of Tag.
type ChangedTag struct {
	ID    uint
	Label string `gorm:"size:40;not null;default:none;index"`
	Uses  int32  `gorm:"default:1"`
}

func (ChangedTag) TableName() string { return "tags" }

// changeLog records the statements that change the schema.
type changeLog struct {
	logger.Interface
	statements []string
}

func (log *changeLog) Trace(_ context.Context, _ time.Time, statement func() (string, int64), _ error) {
	if sql, _ := statement(); strings.HasPrefix(sql, "ALTER") || strings.HasPrefix(sql, "CREATE") {
		log.statements = append(log.statements, sql)
	}
}

func migrate(db *gorm.DB) {
	check(db.AutoMigrate(&Author{}, &Book{}, &Tag{}))
	log := &changeLog{Interface: logger.Discard}
	check(db.Session(&gorm.Session{Logger: log}).AutoMigrate(&Author{}, &Book{}, &Tag{}))
	equal(log.statements, nil)

	var indexes []string
	for _, index := range must(db.Migrator().GetIndexes(&Author{})) {
		unique, _ := index.Unique()
		indexes = append(indexes, fmt.Sprint(index.Name(), index.Columns(), unique))
	}
	slices.Sort(indexes)
	equal(indexes, []string{"idx_authors_deleted_at[deleted_at] false", "idx_authors_name[name] true"})
}

func fails(result *gorm.DB, expected error) {
	if !errors.Is(result.Error, expected) {
		panic(fmt.Sprintf("got %v, expected %v", result.Error, expected))
	}
}

func titles(query *gorm.DB) (found []string) {
	check(query.Model(&Book{}).Order("title").Pluck("title", &found).Error)
	return found
}

func store(db *gorm.DB) {
	notes := Book{Title: "Notes", Price: 12.5, Details: map[string]string{"language": "en"}}
	notes.Tags = []Tag{{Label: "maths"}, {Label: "old"}}
	authors := []Author{
		{Name: "Ada", Books: []Book{notes, {Title: "Letters"}}},
		{Name: "Mary", Books: []Book{{Title: "Monster", Price: 8}}},
	}
	check(db.Create(&authors).Error)
	equal(authors[0].Books[1].Price, 5)
	fails(db.Create(&Author{Name: "Ada"}), gorm.ErrDuplicatedKey)
	fails(db.Create(&Book{Title: "Orphan", AuthorID: 99}), gorm.ErrForeignKeyViolated)
	fails(db.Create(&Book{Title: "Gift", AuthorID: 1, Price: -1}), gorm.ErrCheckConstraintViolated)

	upsert := clause.OnConflict{
		Columns:   []clause.Column{{Name: "title"}},
		DoUpdates: clause.AssignmentColumns([]string{"price"}),
	}
	books := []Book{{Title: "Monster", AuthorID: 2, Price: 9}, {Title: "Last man", AuthorID: 2, Price: 3}}
	check(db.Clauses(upsert).Create(&books).Error)
	equal(books[0].ID, authors[1].Books[0].ID)
}

func read(db *gorm.DB) {
	var ada Author
	check(db.Preload("Books", "price > ?", 10).Preload("Books.Tags").First(&ada, "name = ?", "Ada").Error)
	equal(len(ada.Books), 1)
	equal(len(ada.Books[0].Tags), 2)
	equal(ada.Books[0].Details, map[string]string{"language": "en"})
	check(db.Model(&ada.Books[0]).Association("Tags").Replace(&Tag{Label: "classic"}))
	equal(db.Model(&ada.Books[0]).Association("Tags").Count(), 1)

	type total struct {
		Name string
		Sum  float64
	}
	var totals []total
	joined := db.Model(&Author{}).Joins("JOIN books ON author_id = authors.id")
	check(joined.Select("name, sum(price)").Group("name").Order("name").Scan(&totals).Error)
	equal(totals, []total{{"Ada", 17.5}, {"Mary", 12}})
	equal(titles(db.Where("price > (?)", db.Table("books").Select("avg(price)"))), []string{"Monster", "Notes"})
}

func change(db *gorm.DB) {
	check(db.Transaction(func(tx *gorm.DB) error {
		var book Book
		check(tx.Clauses(clause.Locking{Strength: "UPDATE"}).First(&book, "title = ?", "Notes").Error)
		check(tx.Model(&book).Clauses(clause.Returning{}).Update("price", gorm.Expr("price * ?", 2)).Error)
		equal(book.Price, 25)
		undo := errors.New("undo")
		equal(tx.Transaction(func(nested *gorm.DB) error {
			check(nested.Delete(&book).Error)
			return undo
		}), undo)
		return nil
	}))
	equal(titles(db.Where("price = ?", 25)), []string{"Notes"})

	check(db.Delete(&Author{}, 2).Error)
	fails(db.First(&Author{}, 2), gorm.ErrRecordNotFound)
	equal(len(titles(db)), 4)
	check(db.Unscoped().Delete(&Author{}, 2).Error)
	equal(titles(db), []string{"Letters", "Notes"})
}

func migrateAgain(db *gorm.DB) {
	check(db.AutoMigrate(&ChangedTag{}))
	var columns []string
	for _, column := range must(db.Migrator().ColumnTypes(&ChangedTag{})) {
		kind, _ := column.ColumnType()
		nullable, _ := column.Nullable()
		initial, _ := column.DefaultValue()
		columns = append(columns, fmt.Sprintf("%s %s %t %q", column.Name(), kind, nullable, initial))
	}
	slices.Sort(columns)
	equal(columns, []string{`id bigint false ""`, `label character varying(40) false "none"`, `uses integer true "1"`})
	var tag ChangedTag
	check(db.Last(&tag).Error)
	equal(tag, ChangedTag{3, "classic", 1})
	check(db.Migrator().DropTable(&Author{}, &Book{}, &Tag{}, "book_tags"))
	equal(len(must(db.Migrator().GetTables())), 0)
}

func main() {
	db := must(gorm.Open(postgres.Open(databaseURL), &gorm.Config{TranslateError: true}))
	migrate(db)
	store(db)
	read(db)
	change(db)
	migrateAgain(db)
}
