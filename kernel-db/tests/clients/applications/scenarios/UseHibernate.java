package scenarios;

import static scenarios.Support.equal;
import static scenarios.Support.fails;
import static scenarios.Support.query;

import jakarta.persistence.CascadeType;
import jakarta.persistence.Column;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Entity;
import jakarta.persistence.EnumType;
import jakarta.persistence.Enumerated;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.GenerationType;
import jakarta.persistence.Id;
import jakarta.persistence.Index;
import jakarta.persistence.Inheritance;
import jakarta.persistence.InheritanceType;
import jakarta.persistence.LockModeType;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToMany;
import jakarta.persistence.OptimisticLockException;
import jakarta.persistence.Table;
import jakarta.persistence.Version;
import java.math.BigDecimal;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import org.hibernate.LockMode;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.annotations.JdbcTypeCode;
import org.hibernate.cfg.Configuration;
import org.hibernate.exception.ConstraintViolationException;
import org.hibernate.type.SqlTypes;

/** Hibernate creates, validates and updates a schema, and stores, queries and locks entities. */
public final class UseHibernate {
  private static final Instant PUBLISHED = Instant.parse("2024-03-01T10:00:00.123456Z");

  enum Genre {
    NOVEL,
    SCIENCE
  }

  @Entity(name = "Author")
  static class Author {
    @Id
    @GeneratedValue(strategy = GenerationType.IDENTITY)
    Long id;

    @Column(unique = true, nullable = false)
    String name;

    @OneToMany(mappedBy = "author", cascade = CascadeType.ALL, orphanRemoval = true)
    List<Book> books = new ArrayList<>();

    @ElementCollection Set<String> prizes = new HashSet<>();
  }

  @Entity(name = "Book")
  @Table(indexes = @Index(name = "by_title", columnList = "title"))
  @Inheritance(strategy = InheritanceType.JOINED)
  static class Book {
    @Id @GeneratedValue Long id;
    @Version int version;
    @ManyToOne Author author;
    String title;
    BigDecimal price;
    Instant published;
    String[] tags;

    @Enumerated(EnumType.STRING)
    Genre genre;

    @JdbcTypeCode(SqlTypes.JSON)
    Map<String, String> details;
  }

  @Entity(name = "AudioBook")
  static class AudioBook extends Book {
    Duration duration;
  }

  @Entity(name = "Shelf")
  static class Shelf {
    @Id UUID id;
    String label;
  }

  private static SessionFactory open(String schemaAction) {
    Configuration configuration =
        new Configuration()
            .addAnnotatedClasses(Author.class, Book.class, AudioBook.class, Shelf.class)
            .setProperty("hibernate.hbm2ddl.auto", schemaAction)
            .setProperty("hibernate.hbm2ddl.halt_on_error", true)
            .setProperty("hibernate.jdbc.batch_size", 20);
    configuration.getProperties().put("jakarta.persistence.nonJtaDataSource", Support.dataSource());
    return configuration.buildSessionFactory();
  }

  private static void add(Author author, Book book, String title, String price, Genre genre) {
    book.author = author;
    book.title = title;
    book.price = new BigDecimal(price);
    book.genre = genre;
    book.published = PUBLISHED;
    book.tags = title.toLowerCase().split(" ");
    book.details = Map.of("by", author.name);
    author.books.add(book);
  }

  private static Author author(String name) {
    Author author = new Author();
    author.name = name;
    return author;
  }

  private static void store(Session session) {
    Author ada = author("Ada");
    ada.prizes.addAll(List.of("gold", "silver"));
    add(ada, new Book(), "Notes", "12.50", Genre.SCIENCE);
    AudioBook spoken = new AudioBook();
    spoken.duration = Duration.ofMinutes(90);
    add(ada, spoken, "Spoken notes", "20", Genre.SCIENCE);
    Author mary = author("Mary");
    add(mary, new Book(), "Monster", "8", Genre.NOVEL);
    session.persist(ada);
    session.persist(mary);
  }

  private static void check(Session session, String hql, String expected) {
    List<Object[]> rows = session.createSelectionQuery(hql, Object[].class).list();
    equal(Arrays.deepToString(rows.toArray()), expected);
  }

  private static void read(Session session) {
    String fetch = "from Author a join fetch a.books b where a.name = :name order by b.title";
    Author ada =
        session.createQuery(fetch, Author.class).setParameter("name", "Ada").getSingleResult();
    equal(ada.prizes, Set.of("gold", "silver"));
    AudioBook spoken = (AudioBook) ada.books.get(1);
    equal(spoken.duration, Duration.ofMinutes(90));
    equal(spoken.published, PUBLISHED);
    equal(List.of(spoken.tags), List.of("spoken", "notes"));
    equal(spoken.details, Map.of("by", "Ada"));
    check(
        session,
        "select author.name, sum(price), count(*) from Book group by 1 order by 1",
        "[[Ada, 32.50, 2], [Mary, 8.00, 1]]");
    check(
        session,
        "select title, rank() over (partition by genre order by price desc) from Book order by 1",
        "[[Monster, 1], [Notes, 2], [Spoken notes, 1]]");
    check(
        session,
        "select listagg(title, '+') within group (order by title) from Book"
            + " where array_contains(tags, 'notes')",
        "[[Notes+Spoken notes]]");
    check(
        session,
        "select year(published + 10 month), format(published as 'dd.MM.yyyy') from AudioBook",
        "[[2025, 01.03.2024]]");
    check(session, "select name from Author where size(prizes) = 0", "[[Mary]]");
    var page = session.createSelectionQuery("select title from Book order by price", String.class);
    equal(page.setFirstResult(1).setMaxResults(1).list(), List.of("Notes"));
    equal(page.getResultCount(), 3L);
  }

  private static void lock(SessionFactory factory) {
    Book stale = factory.fromTransaction(session -> session.find(Book.class, 1L));
    factory.inTransaction(session -> session.find(Book.class, 1L).title = "Sketch");
    fails(OptimisticLockException.class, () -> factory.inTransaction(other -> other.merge(stale)));

    factory.inTransaction(
        session -> {
          session.find(Author.class, 1L, LockModeType.PESSIMISTIC_WRITE);
          factory.inTransaction(
              other -> {
                var free = other.createSelectionQuery("from Author", Author.class);
                free.setHibernateLockMode(LockMode.UPGRADE_SKIPLOCKED);
                equal(free.getSingleResult().name, "Mary");
              });
        });
  }

  private static void change(SessionFactory factory) throws SQLException {
    Runnable duplicate = () -> factory.inTransaction(session -> session.persist(author("Ada")));
    equal(
        fails(ConstraintViolationException.class, duplicate).getConstraintName(),
        "author_name_key");
    Shelf shelf = new Shelf();
    shelf.id = UUID.randomUUID();
    for (String label : List.of("inserted", "updated")) {
      shelf.label = label;
      factory.inStatelessTransaction(session -> session.upsert(shelf));
    }
    equal(query("SELECT label FROM shelf"), List.of("updated"));

    // These statements change both tables of the hierarchy.
    factory.inTransaction(
        session -> {
          String raise = "update versioned Book set price = price * 2 where genre = SCIENCE";
          equal(session.createMutationQuery(raise).executeUpdate(), 2);
          equal(session.createMutationQuery("delete Book where price > 30").executeUpdate(), 1);
        });
    factory.inTransaction(session -> session.remove(session.find(Author.class, 2L)));
    equal(query("SELECT title, price, version FROM book"), List.of("Sketch|25.00|2"));
    equal(query("SELECT count(*) FROM audiobook"), List.of("0"));
  }

  public static void main(String[] args) throws SQLException {
    try (SessionFactory factory = open("create-only")) {
      factory.getSchemaManager().validateMappedObjects();
      factory.inTransaction(UseHibernate::store);
      factory.inTransaction(UseHibernate::read);
      lock(factory);
      change(factory);
    }
    Support.execute("ALTER TABLE shelf DROP label; DROP INDEX by_title; DROP TABLE author_prizes");
    try (SessionFactory factory = open("update")) {
      factory.getSchemaManager().validateMappedObjects();
      equal(query("SELECT to_regclass('by_title'), label FROM shelf"), List.of("by_title|null"));
      factory.getSchemaManager().truncateMappedObjects();
      equal(query("SELECT count(*) FROM book"), List.of("0"));
      factory.getSchemaManager().dropMappedObjects(false);
    }
    equal(query("SELECT tablename FROM pg_tables WHERE schemaname = 'public'"), List.of());
  }
}
