# Rails' ActiveRecord migrates, loads fixtures, queries, dumps and loads its schema, and rolls back.

require "logger"
require "active_record"
require "active_record/fixtures"
require "active_support/all"
require "fileutils"
require "stringio"

def equal(actual, expected)
  raise "got #{actual.inspect}, expected #{expected.inspect}" unless actual == expected
end

def raises(error)
  yield
  raise "expected #{error}"
rescue error
  nil
end

def dump_schema
  ActiveRecord::SchemaDumper.dump(ActiveRecord::Base.connection, StringIO.new).string
end

FileUtils.mkdir(%w[migrate fixtures])
File.write("migrate/1_create_library.rb", <<~RUBY)
  class CreateLibrary < ActiveRecord::Migration[6.1]
    def change
      enable_extension "pgcrypto"
      enable_extension "citext"
      create_table :writers, id: :uuid, comment: "People" do |t|
        t.citext :email, null: false, index: { unique: true }
        t.inet :last_ip
        t.timestamps
      end
      create_table :books do |t|
        t.references :writer, type: :uuid, foreign_key: true
        t.string :name, limit: 80, index: { unique: true }
        t.decimal :price, precision: 8, scale: 2, default: 0
        t.string :tags, array: true, default: [], index: { using: :gin }
        t.jsonb :details, default: {}
        t.interval :loan
        t.integer :lock_version, default: 0
        t.check_constraint "price >= 0", name: "not_negative"
      end
      rename_column :books, :name, :title
      add_index :books, :price, order: :desc, where: "price IS NOT NULL"
    end
  end
RUBY
File.write("fixtures/writers.yml", "ada: { email: Ada@example.com, last_ip: 192.0.2.1 }")
File.write("fixtures/books.yml", <<~YAML)
  notes: { writer: ada, title: Notes, price: 12.5, tags: [math], details: { pages: 65 } }
  letters: { writer: ada, title: Letters, price: 7.5 }
YAML

class Writer < ActiveRecord::Base
  has_many :books, dependent: :destroy
  validates :email, uniqueness: { case_sensitive: false }
end

class Book < ActiveRecord::Base
  belongs_to :writer, touch: true
  attribute :loan, :interval
end

ActiveRecord::Base.establish_connection(ENV.fetch("DATABASE_URL"))
ActiveRecord::Migrator.migrations_paths = ["migrate"]
connection = ActiveRecord::Base.connection
connection.migration_context.migrate

# The books come before their writer, so the load must disable the foreign key.
2.times do
  ActiveRecord::FixtureSet.reset_cache
  ActiveRecord::FixtureSet.create_fixtures("fixtures", %w[books writers])
end
ada = Writer.find_by!(email: "ADA@example.com")
equal ada.last_ip, IPAddr.new("192.0.2.1")
equal Writer.new(email: "ada@EXAMPLE.com").valid?, false
equal Writer.joins(:books).group(:email).sum(:price), { "Ada@example.com" => 20 }
equal Writer.eager_load(:books).order("books.title").first.books.map(&:title), %w[Letters Notes]
equal Book.where("tags @> ARRAY[?]::varchar[]", "math").pluck(:details), [{ "pages" => 65 }]

book = ada.books.create!(title: "Sketch", loan: 3.days)
equal [book.id, book.reload.loan], [Book.maximum(:id), 3.days]
stale = Book.find(book.id)
book.with_lock do
  book.update!(price: 1)
  equal Book.create_or_find_by!(title: "Sketch"), book
end
raises(ActiveRecord::StaleObjectError) { stale.update!(price: 2) }
raises(ActiveRecord::InvalidForeignKey) { ada.delete }
Book.upsert_all([{ title: "Notes", price: 3 }, { title: "Poems", price: 4 }], unique_by: :title)
equal Book.order(:title).pluck(:price), [7.5, 3, 4, 1]
ada.reload.destroy!
equal Book.pluck(:title), ["Poems"]
connection.truncate_tables("books", "writers")
equal Book.count, 0

schema = dump_schema
[
  'enable_extension "citext"',
  'id: :uuid, default: -> { "gen_random_uuid()" }, comment: "People"',
  't.string "tags", default: [], array: true',
  'name: "index_books_on_tags", using: :gin',
  'order: :desc, where: "(price IS NOT NULL)"',
  'add_foreign_key "books", "writers"'
].each { |line| raise "#{line} is not in #{schema}" unless schema.include?(line) }
File.write("schema.rb", schema)
load "./schema.rb"
equal dump_schema, schema
connection.migration_context.rollback
equal connection.tables.sort, %w[ar_internal_metadata schema_migrations]
