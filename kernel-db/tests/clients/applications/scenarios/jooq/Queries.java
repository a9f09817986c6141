package scenarios;

import static library.Tables.AUTHOR;
import static library.Tables.BOOK;
import static library.Tables.NOVEL;
import static org.jooq.impl.DSL.multiset;
import static org.jooq.impl.DSL.rank;
import static org.jooq.impl.DSL.select;
import static scenarios.Support.equal;

import java.math.BigDecimal;
import java.util.List;
import library.Domains;
import library.Indexes;
import library.Keys;
import library.Public;
import library.Routines;
import library.Sequences;
import library.Tables;
import library.enums.Genre;
import library.tables.records.AuthorRecord;
import library.udt.records.AddressRecord;
import org.jooq.DSLContext;
import org.jooq.Named;
import org.jooq.Record1;
import org.jooq.SQLDialect;
import org.jooq.impl.DSL;

/** Uses the classes that jOOQ has generated from schema.sql. */
public final class Queries {
  private static List<String> names(List<? extends Named> objects) {
    return objects.stream().map(Named::getName).toList();
  }

  private static void checkClasses() {
    equal(names(Public.PUBLIC.getTables()), List.of("author", "book", "cheaper", "novel"));
    equal(AUTHOR.getComment(), "People who write");
    equal(AUTHOR.NAME.getDataType().length(), 50);
    equal(AUTHOR.NAME.getDataType().nullable(), false);
    equal(AUTHOR.getIdentity().getField(), AUTHOR.ID);
    equal(BOOK.getIdentity().getField(), BOOK.ID);
    equal(names(AUTHOR.getUniqueKeys()), List.of("author_name_key"));
    equal(names(BOOK.getChecks()), List.of("book_title_check"));
    equal(Keys.BOOK__BOOK_AUTHOR_ID_FKEY.getKey(), AUTHOR.getPrimaryKey());
    var order = Indexes.BY_TITLE.getFields().stream().map(key -> key.getOrder().name());
    equal(order.toList(), List.of("DEFAULT", "DESC"));
    equal(Indexes.BY_TITLE.getFields().get(1), BOOK.TITLE.desc());
    equal(Domains.PRICE.getDataType().scale(), 2);
    equal(Domains.PRICE.getChecks().size(), 1);
  }

  private static void write(DSLContext sql) {
    AuthorRecord ada = sql.newRecord(AUTHOR);
    ada.setName("Ada");
    ada.store();
    equal(ada.getId(), 1);
    sql.insertInto(AUTHOR, AUTHOR.NAME)
        .values("Ada")
        .values("Mary")
        .onConflict(AUTHOR.NAME)
        .doUpdate()
        .set(AUTHOR.HOME, new AddressRecord("Mill Lane", 2))
        .execute();
    sql.insertInto(BOOK, BOOK.AUTHOR_ID, BOOK.TITLE, BOOK.GENRE, BOOK.PRICE, BOOK.TAGS)
        .values(1, "Notes", Genre.science, new BigDecimal("12.5"), new String[] {"a,b", "c"})
        .values(1, "Letters", Genre.novel, new BigDecimal("5"), null)
        .execute();
  }

  private static void read(DSLContext sql) {
    equal(sql.fetchSingle(AUTHOR, AUTHOR.ID.eq(1)).getHome(), new AddressRecord("Mill Lane", 2));
    equal(List.of(sql.fetchSingle(BOOK, BOOK.ID.eq(1)).getTags()), List.of("a,b", "c"));
    equal(sql.fetch(NOVEL).getValues(NOVEL.TITLE), List.of("Letters"));
    var titles = select(BOOK.TITLE).from(BOOK).where(BOOK.AUTHOR_ID.eq(AUTHOR.ID));
    var nested = multiset(titles.orderBy(BOOK.TITLE)).convertFrom(all -> all.map(Record1::value1));
    equal(
        sql.select(nested).from(AUTHOR).orderBy(AUTHOR.NAME).fetch(nested),
        List.of(List.of("Letters", "Notes"), List.of()));
    var ranked = sql.select(BOOK.author().NAME, rank().over().orderBy(BOOK.PRICE)).from(BOOK);
    equal(ranked.orderBy(BOOK.ID).fetch().formatCSV(false), "Ada,2\nAda,1\n");

    equal(sql.nextval(Sequences.TICKET), 100L);
    BigDecimal ten = BigDecimal.TEN;
    equal(Routines.gross(sql.configuration(), ten, new BigDecimal("0.5")), new BigDecimal("15.0"));
    equal(sql.fetchSingle(Tables.CHEAPER(ten)).getName(), "Letters");
    equal(Routines.countBooks(sql.configuration(), 1, 40L), 42L);
  }

  public static void main(String[] args) {
    checkClasses();
    DSLContext sql = DSL.using(Support.dataSource(), SQLDialect.POSTGRES);
    sql.transaction(transaction -> write(transaction.dsl()));
    read(sql);
  }
}
